package cluster

import (
	"cmp"
	"math"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
)

func initRequest(in swarm.InitRequest) (out *nodepb.InitClusterRequest, err error) {
	in.Spec.EncryptionConfig.AutoLockManagers = in.Spec.EncryptionConfig.AutoLockManagers || in.AutoLockManagers
	out = &nodepb.InitClusterRequest{
		AdvertiseAddr: in.AdvertiseAddr, ListenAddr: in.ListenAddr, DataPathAddr: in.DataPathAddr, DataPathPort: in.DataPathPort,
		ForceNewCluster: in.ForceNewCluster, DefaultAddrPoolMaskLength: in.SubnetSize,
	}
	if ca := in.Spec.CAConfig; ca.SigningCACert != "" || ca.SigningCAKey != "" {
		return nil, rest.Invalidf("CAConfig.SigningCACert: create the cluster first, then rotate to that root")
	}
	for _, pool := range in.DefaultAddrPool {
		out.DefaultAddrPools = append(out.DefaultAddrPools, pool.String())
	}
	if out.Availability, err = availabilityOf(in.Availability); err != nil {
		return nil, err
	}
	out.Spec, err = clusterSpec(in.Spec, nil)
	return out, err
}

// clusterSpec applies a Docker spec to a copy of the current spec, which may be nil. As in Docker, a zero value leaves
// a setting unchanged, except that autolock and the external CAs are always replaced. A value that equals the setting's
// effective value is also ignored. Otherwise, reading a spec and writing it back would turn defaults into explicit
// settings.
func clusterSpec(in swarm.Spec, current *clusterpb.ClusterSpec) (*clusterpb.ClusterSpec, error) {
	if err := checkSupported(in); err != nil {
		return nil, err
	}
	next := cmp.Or(proto.CloneOf(current), new(clusterpb.ClusterSpec))
	if limit := in.Orchestration.TaskHistoryRetentionLimit; limit != nil && *limit != int64(spec.HistoryLimit(current)) {
		if *limit > math.MaxInt32 || *limit < math.MinInt32 {
			return nil, rest.Invalidf("TaskHistoryRetentionLimit %d: use at most %d, or -1 to keep all", *limit, math.MaxInt32)
		}
		next.TaskHistoryLimit = new(int32(*limit))
	}
	if in.Labels != nil {
		next.Labels = in.Labels
	}
	setRaftConfig(next, in.Raft)
	next.Autolock = in.EncryptionConfig.AutoLockManagers
	if period := in.Dispatcher.HeartbeatPeriod; period != 0 && period != spec.HeartbeatPeriod(current) {
		next.HeartbeatPeriod = durationpb.New(period)
	}
	if expiry := in.CAConfig.NodeCertExpiry; expiry != 0 && expiry != spec.CertExpiry(current) {
		next.CertExpiry = durationpb.New(expiry)
	}
	if err := setCAConfig(next, in.CAConfig); err != nil {
		return nil, err
	}
	return next, spec.ValidateCluster(next)
}

func checkSupported(in swarm.Spec) error {
	switch logs := in.TaskDefaults.LogDriver; {
	case in.Name != "" && in.Name != docker.ClusterName:
		return rest.Invalidf("swarm spec must be named %q", docker.ClusterName)
	case min(in.Raft.ElectionTick, in.Raft.HeartbeatTick) < 0 || max(in.Raft.ElectionTick, in.Raft.HeartbeatTick) > math.MaxInt32:
		return rest.Invalidf("Raft: ElectionTick %d and HeartbeatTick %d must be from 0 to %d", in.Raft.ElectionTick, in.Raft.HeartbeatTick, math.MaxInt32)
	case logs != nil && (logs.Name != "" || len(logs.Options) > 0):
		return rest.Unsupportedf("TaskDefaults.LogDriver: a muster cluster has no default log driver; set it on each service")
	}
	return nil
}

func setRaftConfig(next *clusterpb.ClusterSpec, in swarm.RaftConfig) {
	current := docker.RaftConfigOf(next)
	if keep := in.KeepOldSnapshots; keep != nil && *keep != *current.KeepOldSnapshots {
		next.MaxSnapshots = keep
	}
	if n := in.SnapshotInterval; n != 0 && n != current.SnapshotInterval {
		next.SnapshotInterval = &n
	}
	if n := in.LogEntriesForSlowFollowers; n != 0 && n != current.LogEntriesForSlowFollowers {
		next.SlowFollowerEntries = n
	}
	if n := in.ElectionTick; n != 0 && n != current.ElectionTick {
		next.ElectionTick = uint32(n)
	}
	if n := in.HeartbeatTick; n != 0 && n != current.HeartbeatTick {
		next.HeartbeatTick = uint32(n)
	}
}

// nodeSpec converts a Docker node spec. The name and the labels are replaced. Other omitted fields keep their current
// values. Otherwise Docker's clients, which do not support taints, would remove a node's taints with each update.
func nodeSpec(in docker.NodeSpec, current *clusterpb.Node) (*clusterpb.NodeSpec, error) {
	availability, err := availabilityOf(in.Availability)
	if err != nil {
		return nil, err
	}
	next := cmp.Or(proto.CloneOf(current.GetSpec()), new(clusterpb.NodeSpec))
	next.Name, next.Labels, next.Availability = in.Name, in.Labels, cmp.Or(availability, next.GetAvailability())
	if in.Role != "" {
		if next.Role, err = flags.NodeRole.Parse(strings.ToLower(string(in.Role))); err != nil {
			return nil, rest.Invalidf("invalid Role %s: %v", text.Quote(string(in.Role)), err)
		}
	}
	if in.Taints != nil {
		next.Taints = in.Taints
	}
	return next, nil
}

// availabilityOf parses Docker's node availability. It returns the unspecified availability for "".
func availabilityOf(word swarm.NodeAvailability) (a clusterpb.NodeSpec_Availability, err error) {
	if word == "" {
		return a, nil
	}
	if a, err = flags.Availability.Parse(strings.ToLower(string(word))); err != nil {
		return a, rest.Invalidf("invalid Availability %s: %v", text.Quote(string(word)), err)
	}
	return a, nil
}
