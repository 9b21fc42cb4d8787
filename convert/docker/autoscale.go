package docker

import (
	"time"

	"github.com/muster/muster/proto/autoscale"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Autoscale is a service's autoscaling policy (see [clusterpb.AutoscalePolicy]) and its results.
// Docker has no equivalent.
type Autoscale struct {
	Min, Max                               uint32
	CPUPercent, MemoryPercent, Connections uint32          `json:",omitempty"`
	Metric                                 *ExternalMetric `json:",omitempty"`
	Interval, UpWindow, DownWindow         time.Duration
	UpStep, DownStep                       uint32 `json:",omitempty"`
	// Decisions are the last changes of the number of replicas, oldest first.
	Decisions []ScaleDecision `json:",omitempty"`
	// Status and Measurements come from the autoscaler's last evaluation, if it was queried.
	Status       string        `json:",omitempty"`
	Measurements []Measurement `json:",omitempty"`
}

// ExternalMetric is a Prometheus query, and the target value of its result per replica.
type ExternalMetric struct {
	Server, Query string
	Target        float64
}

// ScaleDecision is one change of the number of replicas.
type ScaleDecision struct {
	At       time.Time
	From, To uint32
	Reason   string
}

// Measurement compares one metric with its target, see [autoscalepb.Measurement].
type Measurement struct {
	Name                       string
	Value, Target              float64
	Replicas, Missing, Unready uint32
	Err                        string `json:",omitempty"`
}

// AutoscaleOf returns how a service is autoscaled; nil if it is not. status may be nil.
func AutoscaleOf(s *clusterpb.Service, status *autoscalepb.Status) *Autoscale {
	p := autoscale.Policy(s)
	if p == nil {
		return nil
	}
	out := &Autoscale{
		Min: p.GetMin(), Max: p.GetMax(),
		CPUPercent: p.GetCpuPercent(), MemoryPercent: p.GetMemoryPercent(), Connections: p.GetConnections(),
		Interval: autoscale.Interval(p), UpWindow: p.GetUpWindow().AsDuration(), DownWindow: autoscale.DownWindow(p),
		UpStep: p.GetUpStep(), DownStep: p.GetDownStep(), Status: status.GetMessage(),
	}
	if m := p.GetMetric(); m != nil {
		out.Metric = &ExternalMetric{Server: m.GetServer(), Query: m.GetQuery(), Target: m.GetTarget()}
	}
	for _, d := range s.GetAutoscale().GetDecisions() {
		out.Decisions = append(out.Decisions, ScaleDecision{At: d.GetAt().AsTime(), From: d.GetFrom(), To: d.GetTo(), Reason: d.GetReason()})
	}
	for _, m := range status.GetMeasurements() {
		out.Measurements = append(out.Measurements, Measurement{
			Name: m.GetName(), Value: m.GetValue(), Target: m.GetTarget(),
			Replicas: m.GetReplicas(), Missing: m.GetMissing(), Unready: m.GetUnready(), Err: m.GetErr(),
		})
	}
	return out
}
