package chart

import (
	"cmp"
	"math"
	"slices"
	"time"

	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// RecentSteps is the number of steps into which [Recent] divides its window.
const RecentSteps = 60

// Recent draws the samples that nodes keep of each task for an hour. They are finer than the history, and include I/O.
type Recent struct {
	// Gaps are copied to each chart.
	Gaps []Span

	times []time.Time
	// totals is nil at the times for which no task has samples.
	totals []*total
}

// total is the combined usage of tasks. A limit is infinite if one of the tasks has none.
type total struct {
	usage.Rate
	memory, coreLimit, memoryLimit float64
}

// NewRecent sums the usage of tasks over the window that ends at now.
func NewRecent(tasks []*statspb.TaskStats, window time.Duration, now time.Time) Recent {
	r := Recent{totals: make([]*total, RecentSteps+1)}
	age := func(step int) time.Duration { return window * time.Duration(RecentSteps-step) / RecentSteps }
	for step := range r.totals {
		r.times = append(r.times, now.Add(-age(step)))
	}
	for _, t := range tasks {
		end, all := now, t.GetSamples()
		if !t.GetEnded() {
			end = usage.Latest(t).GetAt().AsTime() // now, according to the node's clock
		}
		for step := range r.totals {
			i, exact := slices.BinarySearchFunc(all, end.Add(-age(step)), func(s *statspb.Sample, at time.Time) int { return s.GetAt().AsTime().Compare(at) })
			if i > 0 && i < len(all) || exact && len(all) == 1 { // a single sample gives memory but no rate
				r.totals[step] = cmp.Or(r.totals[step], new(total))
				r.totals[step].add(t, usage.Between(all[max(i-1, 0)], all[i]), all[i].GetMemoryBytes())
			}
		}
	}
	return r
}

func (u *total) add(t *statspb.TaskStats, rate usage.Rate, memory uint64) {
	u.Cores += rate.Cores
	u.Received += rate.Received
	u.Sent += rate.Sent
	u.Read += rate.Read
	u.Written += rate.Written
	u.memory += float64(memory)
	u.coreLimit += cmp.Or(float64(t.GetLimitNanoCpus())/1e9, math.Inf(1))
	u.memoryLimit += cmp.Or(float64(t.GetLimitMemoryBytes()), math.Inf(1))
}

func (r Recent) line(label string, value func(*total) float64) Line {
	return NewLine(label, len(r.totals), func(step int) float64 {
		if u := r.totals[step]; u != nil && !math.IsInf(value(u), 0) {
			return value(u)
		}
		return math.NaN()
	})
}

func (r Recent) chart(title string, unit Unit, lines ...Line) Chart {
	c := Chart{Title: title, Unit: unit, Times: r.times, Gaps: r.Gaps}
	c.Add(lines...)
	return c
}

// Usage returns the charts of CPU and memory.
func (r Recent) Usage() []Chart {
	return []Chart{
		r.chart("CPU", Percent,
			r.line("used", func(u *total) float64 { return 100 * u.Cores }),
			r.line("limit", func(u *total) float64 { return 100 * u.coreLimit }).AsLimit()),
		r.chart("Memory", Memory,
			r.line("used", func(u *total) float64 { return u.memory }),
			r.line("limit", func(u *total) float64 { return u.memoryLimit }).AsLimit()),
	}
}

// IO returns the charts of network and disk traffic.
func (r Recent) IO() []Chart {
	return []Chart{
		r.chart("Network", BytesPerSecond,
			r.line("in", func(u *total) float64 { return u.Received }),
			r.line("out", func(u *total) float64 { return u.Sent })),
		r.chart("Disk I/O", BytesPerSecond,
			r.line("read", func(u *total) float64 { return u.Read }),
			r.line("written", func(u *total) float64 { return u.Written })),
	}
}
