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
			return 0, errors.New("must be a whole percentage such as 70 or 70%, or 0 for none")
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
	flags.Default(define(fs, e, "min", "fewest replicas; with 0 an idle service has none, and a connection starts one", flags.Count,
		func(p *policy, n uint32) { p.Min = n }), "1")
	define(fs, e, "max", "most replicas", flags.Count, func(p *policy, n uint32) { p.Max = n })
	define(fs, e, "cpu", "target CPU use of a replica, relative to its limit, else its reservation, else one core", percent,
		func(p *policy, n uint32) { p.CpuPercent = n })
	define(fs, e, "memory", "target memory use of a replica, relative to its limit, else its reservation", percent,
		func(p *policy, n uint32) { p.MemoryPercent = n })
	define(fs, e, "connections", "target number of open TCP connections to a replica", flags.Count,
		func(p *policy, n uint32) { p.Connections = n })
	define(fs, e, "metric", `PromQL query for the load of the whole service; "" removes it`, flags.Text, func(p *policy, query string) {
		if metric(p).Query = query; query == "" {
			p.Metric = nil
		}
	})
	define(fs, e, "metric-server", "URL of the Prometheus server that answers --metric", flags.Name,
		func(p *policy, url string) { metric(p).Server = url })
	define(fs, e, "metric-target", "how much of --metric one replica handles", number,
		func(p *policy, f float64) { metric(p).Target = f })
	flags.Default(define(fs, e, "interval", "time between measurements", flags.Duration,
		func(p *policy, d *durationpb.Duration) { p.Interval = d }), autoscale.DefaultInterval.String())
	define(fs, e, "up-window", "how long the load must call for more replicas before they are added", flags.Duration,
		func(p *policy, d *durationpb.Duration) { p.UpWindow = d })
	flags.Default(define(fs, e, "down-window", "how long the load must call for fewer replicas before they are removed", flags.Duration,
		func(p *policy, d *durationpb.Duration) { p.DownWindow = d }), autoscale.DefaultDownWindow.String())
	define(fs, e, "up-step", "most replicas to add per interval; 0 is as many as there are, or 4 if that is more", flags.Count,
		func(p *policy, n uint32) { p.UpStep = n })
	define(fs, e, "down-step", "most replicas to remove per interval; 0 is no limit", flags.Count,
		func(p *policy, n uint32) { p.DownStep = n })
}

// define defines a flag that adds an edit.
func define[T any](fs *pflag.FlagSet, e *edits, name, usage string, kind flags.Kind[T], edit func(*policy, T)) *pflag.Flag {
	return flags.Var(fs, name, "", usage, kind, func(v T) { *e = append(*e, func(p *policy) { edit(p, v) }) })
}

// metric returns the policy's external metric, which it adds if there is none.
func metric(p *policy) *clusterpb.ExternalMetric {
	if p.GetMetric() == nil {
		p.Metric = new(clusterpb.ExternalMetric)
	}
	return p.GetMetric()
}
