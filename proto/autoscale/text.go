package autoscale

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Target is a policy's target value for a measurement.
type Target struct {
	Name  string // CPU, Memory, Connections or Metric
	Value float64
}

// Targets returns the targets that a policy sets.
func Targets(p *clusterpb.AutoscalePolicy) (set []Target) {
	for _, t := range []Target{
		{CPU, float64(p.GetCpuPercent())},
		{Memory, float64(p.GetMemoryPercent())},
		{Connections, float64(p.GetConnections())},
		{Metric, p.GetMetric().GetTarget()},
	} {
		if t.Value != 0 {
			set = append(set, t)
		}
	}
	return set
}

// Amount formats a value of the named measurement with its unit: "70%", "12.5".
func Amount(name string, value float64) string {
	switch {
	case name == CPU || name == Memory:
		return fmt.Sprintf("%.0f%%", value)
	case value >= 100 && value < 1e15:
		return strconv.FormatFloat(math.Round(value), 'f', -1, 64)
	}
	return strconv.FormatFloat(value, 'g', 3, 64)
}

// Summary formats a policy's bounds and targets: "2 to 10 replicas, cpu 70%".
func Summary(p *clusterpb.AutoscalePolicy) string {
	parts := []string{fmt.Sprintf("%d to %d replicas", p.GetMin(), p.GetMax())}
	for _, t := range Targets(p) {
		parts = append(parts, t.Name+" "+Amount(t.Name, t.Value))
	}
	return strings.Join(parts, ", ")
}
