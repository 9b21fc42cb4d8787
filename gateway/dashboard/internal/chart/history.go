package chart

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// maxLines is the number of colors in the style sheet. If a chart has more subjects, its last line sums the smallest.
const maxLines = 5

// History draws the samples of a period.
type History struct{ samples.History }

// measure reads a value from a point. It returns NaN if the point does not have the value.
type measure func(*samplespb.Point) float64

// newChart returns a chart without lines, with the gaps that affect some series.
func (h History) newChart(title string, unit Unit, series ...*samplespb.Series) Chart {
	c := Chart{Title: title, Unit: unit}
	for step := range h.Len() {
		c.Times = append(c.Times, h.At(step+1))
		isAffected := func(s *samplespb.Series) bool { return len(h.GapsAt(s, step)) > 0 }
		switch last := len(c.Gaps) - 1; {
		case !slices.ContainsFunc(series, isAffected):
		case last >= 0 && c.Gaps[last].End.Equal(h.At(step)):
			c.Gaps[last].End = h.At(step + 1)
		default:
			c.Gaps = append(c.Gaps, Span{h.At(step), h.At(step + 1)})
		}
	}
	return c
}

func (h History) line(label string, s *samplespb.Series, value measure) Line {
	points := h.Points(s)
	return NewLine(label, len(points), func(step int) float64 {
		if points[step] == nil {
			return math.NaN()
		}
		return value(points[step])
	})
}

// lines returns a line for each series that has values. Series with the same name share a line.
func (h History) lines(series []*samplespb.Series, value measure) (lines []Line) {
	index := make(map[string]int)
	for _, s := range series {
		l := h.line(label(s.GetSubject()), s, value)
		if i, ok := index[l.Label]; ok {
			lines[i].add(l)
		} else if !l.IsEmpty() {
			index[l.Label] = len(lines)
			lines = append(lines, l)
		}
	}
	return lines
}

func label(s *samplespb.Subject) string {
	if samples.IsLocal(s) {
		return samples.Name(s) + " on " + s.GetNodeName()
	}
	return samples.Name(s)
}

// add adds the values of other. A value is missing only if both are.
func (l Line) add(other Line) {
	for i, value := range other.Values {
		if math.IsNaN(l.Values[i]) {
			l.Values[i] = value
		} else if !math.IsNaN(value) {
			l.Values[i] += value
		}
	}
}

// largest keeps the lines with the highest peaks, and sums the others. It orders the kept lines by name, so that a
// subject keeps its color while the values change.
func largest(lines []Line) []Line {
	if len(lines) <= maxLines {
		return lines
	}
	peaks := make(map[string]float64, len(lines))
	for _, l := range lines {
		peaks[l.Label] = l.Peak()
	}
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(peaks[b.Label], peaks[a.Label]) })
	slices.SortFunc(lines[:maxLines-1], func(a, b Line) int { return cmp.Compare(a.Label, b.Label) })
	others := &lines[maxLines-1]
	for _, l := range lines[maxLines:] {
		others.add(l)
	}
	others.Label = fmt.Sprintf("%d others", len(lines)-maxLines+1)
	return lines[:maxLines]
}

// positive returns NaN for zero, which stands for a size that was not measured or a limit that is not set.
func positive(n uint64) float64 {
	if n == 0 {
		return math.NaN()
	}
	return float64(n)
}

// ofRequests returns a measure that is missing in a step without requests.
func ofRequests(value func(*routestatspb.Counts) float64) measure {
	return func(p *samplespb.Point) float64 {
		if p.GetRequests().GetRequests() == 0 {
			return math.NaN()
		}
		return value(p.GetRequests())
	}
}

// Traffic returns the charts of the routes: their requests, their errors and their combined latency.
func (h History) Traffic() []Chart {
	routes := h.OfKind(samples.Route)
	total := samples.Sum(routes...)
	requests := h.newChart("Requests", PerSecond, total)
	failures, latency := requests, requests
	requests.Add(largest(h.lines(routes, func(p *samplespb.Point) float64 { return p.GetRequests().GetRequestsPerSecond() }))...)
	failures.Title, failures.Unit = "Errors", Percent
	failures.Add(h.line("of the requests", total, ofRequests(func(c *routestatspb.Counts) float64 { return 100 * routestats.ErrorShare(c) })))
	latency.Title, latency.Unit = "Latency", Seconds
	for _, q := range []struct {
		label string
		rank  float64
	}{{"median", 0.5}, {"p95", 0.95}, {"p99", 0.99}} {
		latency.Add(h.line(q.label, total, ofRequests(func(c *routestatspb.Counts) float64 { return routestats.Quantile(c, q.rank).Seconds() })))
	}
	return []Chart{requests, failures, latency}
}

// Usage returns the charts of the services' CPU and memory. A single service also shows the memory limit of its tasks.
func (h History) Usage() []Chart {
	services := h.OfKind(samples.Service)
	cpu := h.newChart("CPU", Percent, samples.Sum(services...))
	memory := cpu
	cpu.Add(largest(h.lines(services, func(p *samplespb.Point) float64 { return 100 * float64(p.GetCores()) }))...)
	memory.Title, memory.Unit = "Memory", Memory
	memory.Add(largest(h.lines(services, func(p *samplespb.Point) float64 { return float64(p.GetMemoryBytes()) }))...)
	if len(services) == 1 {
		memory.Add(
			h.line("largest task", services[0], func(p *samplespb.Point) float64 { return positive(p.GetPeakMemoryBytes()) }),
			h.line("limit of a task", services[0], func(p *samplespb.Point) float64 { return positive(p.GetMemoryLimitBytes()) }).AsLimit(),
		)
	}
	return []Chart{cpu, memory}
}

// Storage returns a chart for each disk, and one of the sizes of volumes and containers.
func (h History) Storage() (charts []Chart) {
	size := func(p *samplespb.Point) float64 { return float64(p.GetDiskBytes()) }
	for _, s := range h.OfKind(samples.Disk) {
		disk := h.newChart("Disk of "+s.GetSubject().GetName(), Bytes, s)
		disk.Add(h.line("used", s, size), h.line("size", s, func(p *samplespb.Point) float64 { return positive(p.GetCapacityBytes()) }).AsLimit())
		charts = append(charts, disk)
	}
	volumes, services := h.OfKind(samples.Volume), h.OfKind(samples.Service)
	containers := h.lines(services, func(p *samplespb.Point) float64 { return positive(p.GetDiskBytes()) })
	for i := range containers {
		containers[i].Label = "containers of " + containers[i].Label
	}
	sizes := h.newChart("Volumes and containers", Bytes, append(volumes, samples.Sum(services...))...)
	sizes.Add(largest(slices.Concat(h.lines(volumes, size), containers))...)
	return append(charts, sizes)
}
