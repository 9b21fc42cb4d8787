package autoscale

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// show writes a service's policy, measurements and scaling decisions.
func show(env *command.Env, svc *clusterpb.Service, status *autoscalepb.Status, format string) error {
	if format != "" {
		return render.Inspect(env.Out, format, []any{docker.AutoscaleOf(svc, status)})
	}
	fmt.Fprintln(env.Out, headline(svc))
	if autoscale.Policy(svc) == nil {
		return nil
	}
	w := tabwriter.NewWriter(env.Out, 0, 1, 3, ' ', 0)
	writePolicy(w, autoscale.Policy(svc))
	fmt.Fprintf(w, "Replicas:\t%d\n", spec.Replicas(svc.GetSpec()))
	switch {
	case svc.GetPausedToZero():
		fmt.Fprintln(w, "Status:\tnot scaled while the service is paused")
	case status == nil:
		fmt.Fprintln(w, "Status:\tnot measured yet")
	default:
		fmt.Fprintf(w, "Status:\t%s (%s)\n", command.Printable(status.GetMessage()), human.Ago(status.GetMeasuredAt(), env.Now()))
	}
	writeMeasurements(w, status.GetMeasurements())
	writeDecisions(w, svc.GetAutoscale().GetDecisions(), env.Now())
	return w.Flush()
}

func writePolicy(w io.Writer, p *policy) {
	if m := p.GetMetric(); m != nil {
		fmt.Fprintf(w, "Metric:\t%s at %s\n", m.GetQuery(), m.GetServer())
	}
	pace := func(window time.Duration, step uint32) string {
		timing := "immediately"
		if window > 0 {
			timing = "after " + window.String()
		}
		if step > 0 {
			return fmt.Sprintf("%s, by at most %d", timing, step)
		}
		return timing
	}
	fmt.Fprintf(w, "Interval:\t%s\n", autoscale.Interval(p))
	fmt.Fprintf(w, "Up:\t%s\n", pace(p.GetUpWindow().AsDuration(), p.GetUpStep()))
	fmt.Fprintf(w, "Down:\t%s\n", pace(autoscale.DownWindow(p), p.GetDownStep()))
}

func writeMeasurements(w io.Writer, measured []*autoscalepb.Measurement) {
	if len(measured) > 0 {
		fmt.Fprintln(w, "\nMETRIC\tNOW\tTARGET\tCALLS FOR")
	}
	for _, m := range measured {
		value, outcome := autoscale.Amount(m.GetName(), m.GetValue()), fmt.Sprint(m.GetReplicas())
		if m.GetErr() != "" {
			value, outcome = "-", "unknown: "+command.Printable(m.GetErr())
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", m.GetName(), value, autoscale.Amount(m.GetName(), m.GetTarget()), outcome)
	}
}

func writeDecisions(w io.Writer, decisions []*clusterpb.ScaleDecision, now time.Time) {
	if len(decisions) > 0 {
		fmt.Fprintln(w, "\nSCALED\tFROM\tTO\tREASON")
	}
	for _, d := range slices.Backward(decisions) {
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\n", human.Ago(d.GetAt(), now), d.GetFrom(), d.GetTo(), command.Printable(d.GetReason()))
	}
}
