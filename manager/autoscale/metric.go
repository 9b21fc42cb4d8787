package autoscale

import (
	"math"

	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
)

const (
	// tolerance is the fraction by which a metric may deviate from its target without causing a
	// change.
	tolerance = 0.1
	// epsilon keeps the rounding errors of floats from counting as load.
	epsilon = 1e-9
)

// load holds the results of one round of measuring.
type load struct {
	// ready counts the replicas that accept connections. unready counts the desired replicas that do not accept
	// connections.
	ready, unready int
	// samples maps a measurement's name to one value per ready replica that reported it.
	samples map[string][]float64
	// idle counts the ready replicas that are known to have had no connection since the previous
	// round.
	idle int
	// nodeErr is the error from a node that returned no samples.
	nodeErr error

	external    float64
	externalErr error
}

// compare returns the replica count that one target requires.
func compare(t autoscale.Target, l load, current uint32) *autoscalepb.Measurement {
	m := &autoscalepb.Measurement{Name: t.Name, Target: t.Value, Replicas: current}
	if t.Name == autoscale.Metric {
		return compareTotal(m, l, current)
	}
	samples := l.samples[t.Name]
	m.Missing, m.Unready = uint32(l.ready-len(samples)), uint32(l.unready)
	switch {
	case len(samples) > 0:
		for _, v := range samples {
			m.Value += v
		}
		m.Value /= float64(len(samples))
		m.Replicas = replicasForAverage(m, len(samples), current)
	case l.ready == 0:
		m.Err = "no replica is ready"
	case l.nodeErr != nil:
		m.Err = l.nodeErr.Error()
	default:
		m.Err = "no replica has a sample yet"
	}
	return m
}

// compareTotal fills in m for a metric that measures the whole service rather than each replica.
func compareTotal(m *autoscalepb.Measurement, l load, current uint32) *autoscalepb.Measurement {
	if l.externalErr != nil {
		m.Err = l.externalErr.Error()
		return m
	}
	m.Value = l.external
	if needed := l.external / m.GetTarget(); current == 0 || !tolerated(needed/float64(current)) {
		m.Replicas = roundUp(needed)
	}
	return m
}

// replicasForAverage returns the replica count that would bring a per-replica average to its target. For replicas
// without a sample, it assumes the load that makes the change smaller. When scaling up, missing and unready replicas
// count as idle. When scaling down, missing replicas count as busy.
func replicasForAverage(m *autoscalepb.Measurement, sampled int, current uint32) uint32 {
	up := m.GetValue() > m.GetTarget()
	total, count := m.GetValue()*float64(sampled), float64(sampled)+float64(m.GetMissing())
	switch {
	case up:
		count += float64(m.GetUnready())
	case m.GetName() == autoscale.Connections:
		total += float64(m.GetMissing()) * m.GetTarget()
	default:
		total += float64(m.GetMissing()) * max(100, m.GetTarget())
	}
	needed := total / m.GetTarget()
	switch ratio := needed / count; {
	case tolerated(ratio) || up != (ratio > 1):
		return current
	case up: // during a rollout there may be more or fewer tasks than replicas
		return max(current, roundUp(needed))
	}
	return min(current, roundUp(needed))
}

func tolerated(ratio float64) bool { return math.Abs(ratio-1) <= tolerance+epsilon }

func roundUp(replicas float64) uint32 {
	return uint32(min(math.Ceil(replicas*(1-epsilon)), math.MaxUint32))
}
