package autoscale

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

type policy = clusterpb.AutoscalePolicy

// edits are the policy changes from the flags, in command line order.
type edits []func(*policy)

var (
	percent = flags.Kind[uint32]{Name: "percent", Parse: func(s string) (uint32, error) {
		n, err := flags.Count.Parse(strings.TrimSuffix(s, "%"))
		if err != nil {
			return 0, errors.New("must be an integer percentage such as 70 or 70%, or 0 for none")
		}
		return n, nil
	}}
	number = flags.Kind[float64]{Name: "float", Parse: func(s string) (float64, error) {
		f, err := strconv.ParseFloat(s, 64)
		if err != nil {
			return 0, errors.New("must be a number such as 100 or 0.5")
		}
		return f, nil
	}}
)

func (e *edits) addFlags(fs *pflag.FlagSet) {
	flags.Default(define(fs, e, "min", "minimum number of replicas; with 0, an idle service scales to zero and a new connection starts a replica", flags.Count,
		func(p *policy, n uint32) { p.Min = n }), "1")
	define(fs, e, "max", "maximum number of replicas", flags.Count, func(p *policy, n uint32) { p.Max = n })
	define(fs, e, "cpu", "target CPU utilization per replica, relative to its limit, its reservation or one core, in that order", percent,
		func(p *policy, n uint32) { p.CpuPercent = n })
	define(fs, e, "memory", "target memory utilization per replica, relative to its limit, or to its reservation if it has no limit", percent,
		func(p *policy, n uint32) { p.MemoryPercent = n })
	define(fs, e, "connections", "target number of open TCP connections per replica", flags.Count,
		func(p *policy, n uint32) { p.Connections = n })
	define(fs, e, "metric", `PromQL query for the total load of the service; "" removes it`, flags.Text, func(p *policy, query string) {
		if metric(p).Query = query; query == "" {
			p.Metric = nil
		}
	})
	define(fs, e, "metric-server", "URL of the Prometheus server to query for --metric", flags.Name,
		func(p *policy, url string) { metric(p).Server = url })
	define(fs, e, "metric-target", "target value of --metric per replica", number,
		func(p *policy, f float64) { metric(p).Target = f })
	flags.Default(define(fs, e, "interval", "time between measurements", flags.Duration,
		func(p *policy, d *durationpb.Duration) { p.Interval = d }), autoscale.DefaultInterval.String())
	define(fs, e, "up-window", "stabilization window: how long the load must require more replicas before scaling up", flags.Duration,
		func(p *policy, d *durationpb.Duration) { p.UpWindow = d })
	flags.Default(define(fs, e, "down-window", "stabilization window: how long the load must require fewer replicas before scaling down", flags.Duration,
		func(p *policy, d *durationpb.Duration) { p.DownWindow = d }), autoscale.DefaultDownWindow.String())
	define(fs, e, "up-step", "maximum number of replicas to add per interval; 0 means the current number or 4, whichever is greater", flags.Count,
		func(p *policy, n uint32) { p.UpStep = n })
	define(fs, e, "down-step", "maximum number of replicas to remove per interval; 0 is unlimited", flags.Count,
		func(p *policy, n uint32) { p.DownStep = n })
}

// define defines a flag that adds an edit.
func define[T any](fs *pflag.FlagSet, e *edits, name, usage string, kind flags.Kind[T], edit func(*policy, T)) *pflag.Flag {
	return flags.Var(fs, name, "", usage, kind, func(v T) { *e = append(*e, func(p *policy) { edit(p, v) }) })
}

// metric returns the policy's external metric, creating it if it is unset.
func metric(p *policy) *clusterpb.ExternalMetric {
	if p.GetMetric() == nil {
		p.Metric = new(clusterpb.ExternalMetric)
	}
	return p.GetMetric()
}
