// Package metric exports Prometheus metrics without storing their values. Each scrape declares the
// metric families and reads their current values, so a series disappears with the object that it
// describes.
package metric

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/muster/muster/internal/histogram"
)

// MaxObjects is the maximum number of services that get their own series in one scrape. The same limit
// applies to tasks.
const MaxObjects = 1000

// Collector is a prometheus.Collector whose families may differ from scrape to scrape.
type Collector func(Out)

// Describe implements prometheus.Collector. It sends nothing, which makes this an unchecked
// collector.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) { c(out) }

// Out receives the series of one scrape.
type Out chan<- prometheus.Metric

// Family is a metric family: all series that share a metric name.
type Family struct {
	out  Out
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// Gauge declares a family of values that go up and down.
func (o Out) Gauge(name, help string, labels ...string) Family {
	return Family{o, prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue}
}

// Counter declares a family of values that only grow.
func (o Out) Counter(name, help string, labels ...string) Family {
	return Family{o, prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue}
}

// Set exports one series, given a value for each label. Labels that are not valid
// fail the scrape.
func (f Family) Set(value float64, labels ...string) {
	m, err := prometheus.NewConstMetric(f.desc, f.kind, value, labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(f.desc, err)
	}
	f.out <- m
}

// Histogram exports durations in seconds.
func (o Out) Histogram(name, help string, c histogram.Counts) { o.Histograms(name, help).SetCounts(c) }

// Histograms declares a family of histograms, whose series are exported with [Family.SetCounts].
func (o Out) Histograms(name, help string, labels ...string) Family {
	return Family{out: o, desc: prometheus.NewDesc(name, help, labels, nil)}
}

// SetCounts is like Set, for a histogram of durations. It exports them in seconds.
func (f Family) SetCounts(c histogram.Counts, labels ...string) {
	buckets := make(map[float64]uint64, len(c.AtMost))
	for i, n := range c.AtMost {
		buckets[float64(histogram.Bound(i))/1e9] = n
	}
	m, err := prometheus.NewConstHistogram(f.desc, c.Count, c.Sum.Seconds(), buckets, labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(f.desc, err)
	}
	f.out <- m
}

// Limit returns the first MaxObjects objects of a kind, and exports how many it omitted.
func Limit[T any](o Out, kind string, all []T) []T {
	kept := all[:min(len(all), MaxObjects)]
	o.Gauge("muster_metrics_omitted", "Objects without series because there are too many of their kind.", "kind").
		Set(float64(len(all)-len(kept)), kind)
	return kept
}

// Bool is 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
