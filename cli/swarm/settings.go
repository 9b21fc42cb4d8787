package swarm

import (
	"math"
	"strconv"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
)

// settings are the flags that change the cluster's own settings.
type settings []func(*clusterpb.ClusterSpec)

func (s *settings) addFlags(fs *pflag.FlagSet) {
	s.addSigningFlags(fs)
	s.addTLSSANFlag(fs)
	s.addTrustedProxyFlag(fs)
	s.addDashboardRouteFlag(fs)
	s.addACMEFlags(fs)
	flags.Switch(fs, "api-over-https", "", "also accept users' connections on port 443 of the managers, while the cluster has a route", func(on bool) {
		*s = append(*s, func(c *clusterpb.ClusterSpec) { c.ApiOverHttps = on })
	})
	flags.Switch(fs, "auto-promote", "", "replace a dead manager with a worker that has the node label "+role.SpareLabel+"="+role.SpareValue,
		func(on bool) {
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.AutoPromote = on })
		})
	flags.Var(fs, "dead-manager-timeout", "", "time after which a down manager is replaced, or loses its vote if at least three voters remain; 0 disables this", flags.Duration,
		func(d *durationpb.Duration) {
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.DeadManagerTimeout = d })
		})
	flags.Var(fs, "dispatcher-heartbeat", "", "node heartbeat period; a node is marked down after three missed heartbeats", flags.AtLeast(100*time.Millisecond),
		func(d *durationpb.Duration) {
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.HeartbeatPeriod = d })
		})
	flags.Switch(fs, "autolock", "", "encrypt the managers' keys at rest, so that a manager requires the unlock key to start", func(on bool) {
		*s = append(*s, func(c *clusterpb.ClusterSpec) { c.Autolock = on })
	})
	flags.Var(fs, "max-snapshots", "", "number of additional raft snapshots to retain", flags.Int(0, spec.MaxSnapshotsLimit), func(n int64) {
		*s = append(*s, func(c *clusterpb.ClusterSpec) { c.MaxSnapshots = new(uint64(n)) })
	})
	flags.Var(fs, "snapshot-interval", "", "number of log entries between raft snapshots", flags.Int(1, spec.SnapshotIntervalLimit), func(n int64) {
		*s = append(*s, func(c *clusterpb.ClusterSpec) { c.SnapshotInterval = new(uint64(n)) })
	})
	flags.Var(fs, "task-history-limit", "", "number of tasks to keep for each slot, including the current one; negative keeps all", flags.Int(math.MinInt32, math.MaxInt32),
		func(n int64) {
			limit := int32(n)
			*s = append(*s, func(c *clusterpb.ClusterSpec) { c.TaskHistoryLimit = &limit })
		})
}

func (s *settings) apply(c *clusterpb.ClusterSpec) {
	for _, set := range *s {
		set(c)
	}
}

// setHelpDefaults sets the defaults that help shows for a new cluster.
func setHelpDefaults(fs *pflag.FlagSet) {
	for name, text := range map[string]string{"cert-expiry": "2160h", "dead-manager-timeout": "10m", "dispatcher-heartbeat": "1s", "task-history-limit": "5"} {
		flags.Default(fs.Lookup(name), text)
	}
	flags.Default(fs.Lookup("max-snapshots"), strconv.Itoa(spec.DefaultMaxSnapshots))
	flags.Default(fs.Lookup("snapshot-interval"), strconv.Itoa(spec.DefaultSnapshotInterval))
}
