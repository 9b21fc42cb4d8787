package metrics

import (
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/metric"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// collectFindings exports the list of findings. Those that differ only in their key share a series.
func collectFindings(out metric.Out, found []*clusterpb.Finding) {
	counts := make(map[[4]string]float64)
	for _, f := range found {
		counts[[4]string{f.GetCode(), finding.SeverityName(f), finding.KindName(f), f.GetSubject().GetName()}]++
	}
	gauge := out.Gauge("muster_finding", "Current findings of the cluster.", "code", "severity", "kind", "subject")
	for labels, n := range counts {
		gauge.Set(n, labels[:]...)
	}
}
