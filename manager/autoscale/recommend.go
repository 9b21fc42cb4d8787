package autoscale

import (
	"fmt"

	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// choice is a number of replicas with the reason for it.
type choice struct {
	replicas uint32
	reason   string
}

// withReplicas returns c with the given replica count. If the count differs, it appends the reason.
func (c choice) withReplicas(replicas uint32, format string, args ...any) choice {
	if replicas == c.replicas {
		return c
	}
	return choice{replicas, c.reason + "; " + fmt.Sprintf(format, args...)}
}

// recommend returns the replica count that the load requires, within the policy's limits.
func recommend(svc *clusterpb.Service, l load) (c choice, measured []*autoscalepb.Measurement) {
	p, current := autoscale.Policy(svc), spec.Replicas(svc.GetSpec())
	// A metric without a value recommends the current count, so the other metrics can add replicas
	// but not remove any.
	c.reason = "no target is set"
	demanded := false
	for i, t := range autoscale.Targets(p) {
		m := compare(t, l, current)
		if t.Name == autoscale.Memory && m.GetErr() != "" && autoscale.FullMemory(svc.GetSpec().GetTask()) == 0 {
			m.Err = "the service has no memory limit or reservation" // possible after a rollback
		}
		measured = append(measured, m)
		if i == 0 || m.GetReplicas() >= c.replicas {
			c = choice{m.GetReplicas(), explain(m)}
		}
		demanded = demanded || isDemand(m)
	}
	onDemand := autoscale.OnDemand(svc)
	switch {
	case p.GetMin() > 0:
		c = c.withReplicas(max(c.replicas, p.GetMin()), "the minimum is %d", p.GetMin())
	case demanded:
	case !onDemand && p.GetMetric() == nil: // possible after a rollback to a spec without ports
		c = choice{1, "nothing would start it again from zero"}
	case current == 0 && onDemand:
		c = choice{0, "a connection will start a replica"}
	case current == 0:
	case !onDemand:
		c = choice{0, "the metric is 0"}
	case l.idle > 0 && l.idle == l.ready+l.unready:
		c = choice{0, "it gets no connections"}
	default:
		c = c.withReplicas(1, "one replica is kept until it is confirmed idle")
	}
	return c.withReplicas(min(c.replicas, p.GetMax()), "the maximum is %d", p.GetMax()), measured
}

// isDemand reports whether a measurement keeps a service from scaling to zero. An idle process still
// uses some CPU and memory, so these metrics count only if they require more than one replica.
func isDemand(m *autoscalepb.Measurement) bool {
	if m.GetName() == autoscale.Metric || m.GetErr() != "" {
		return m.GetReplicas() > 0
	}
	return m.GetReplicas() > 1
}

// explain describes a measurement and the replica count that it requires.
func explain(m *autoscalepb.Measurement) string {
	if m.GetErr() != "" {
		return fmt.Sprintf("%s unknown: %s", m.GetName(), m.GetErr())
	}
	detail := "target " + autoscale.Amount(m.GetName(), m.GetTarget())
	if m.GetName() == autoscale.Metric {
		detail += " per replica"
	}
	if m.GetMissing() > 0 {
		detail += fmt.Sprintf(", %d not measured", m.GetMissing())
	}
	if m.GetUnready() > 0 {
		detail += fmt.Sprintf(", %d not ready", m.GetUnready())
	}
	return fmt.Sprintf("%s at %s (%s) calls for %d", m.GetName(), autoscale.Amount(m.GetName(), m.GetValue()), detail, m.GetReplicas())
}
