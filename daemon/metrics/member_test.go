package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/metric"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// A repeated series would fail the entire scrape.
func TestFindingsWithOneCodeAreOneSeries(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metric.Collector(func(out metric.Out) {
		collectFindings(out, []*clusterpb.Finding{
			{Code: "tunnel-closed", Key: "a", Severity: finding.SeverityError}, {Code: "tunnel-closed", Key: "b", Severity: finding.SeverityError},
		})
	}))
	if got, err := registry.Gather(); err != nil || len(got) != 1 || got[0].GetMetric()[0].GetGauge().GetValue() != 2 {
		t.Errorf("got %v, %v; want one series with the value 2", got, err)
	}
}
