package observe

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/convert/human"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// chartSteps is the width of a chart in SVG units. The height is 100. The browser scales the chart.
const chartSteps = 60

// series holds values at equal time intervals. The last value is the current one.
type series [chartSteps + 1]float64

// usageTotals is the combined resource usage of tasks.
type usageTotals struct {
	cores, memory, received, sent, read, written series
	// measured is false at the steps for which no task has samples.
	measured [chartSteps + 1]bool
}

// totals sums the usage of the tasks over the time window that ends at now.
func totals(tasks []*statspb.TaskStats, window time.Duration, now time.Time) *usageTotals {
	var u usageTotals
	for _, t := range tasks {
		end, samples := now, t.GetSamples()
		if !t.GetEnded() {
			end = usage.Latest(t).GetAt().AsTime() // now, according to the node's clock
		}
		for step := range u.measured {
			at := end.Add(-window * time.Duration(chartSteps-step) / chartSteps)
			i, exact := slices.BinarySearchFunc(samples, at, func(s *statspb.Sample, at time.Time) int { return s.GetAt().AsTime().Compare(at) })
			if i > 0 && i < len(samples) || exact && len(samples) == 1 { // a single sample gives memory but no rate
				u.add(step, usage.Between(samples[max(i-1, 0)], samples[i]), samples[i].GetMemoryBytes())
			}
		}
	}
	return &u
}

func (u *usageTotals) add(step int, rate usage.Rate, memory uint64) {
	u.measured[step] = true
	u.cores[step] += rate.Cores
	u.memory[step] += float64(memory)
	u.received[step] += rate.Received
	u.sent[step] += rate.Sent
	u.read[step] += rate.Read
	u.written[step] += rate.Written
}

// chart has one or two lines, on a scale from 0 to Top.
type chart struct {
	Title, Top string
	Lines      []line
}

type line struct {
	// Path is SVG path data.
	Label, Now, Path string

	values *series
}

func charts(u *usageTotals) []chart {
	// least is the minimum scale, so that an idle task's noise appears flat.
	draw := func(title string, format func(float64) string, least float64, lines ...line) chart {
		top := least
		for _, l := range lines {
			for top < slices.Max(l.values[:]) {
				top *= 2
			}
		}
		for i, l := range lines {
			lines[i].Path, lines[i].Now = u.path(l.values, top), "–"
			if u.measured[chartSteps] {
				lines[i].Now = format(l.values[chartSteps])
			}
		}
		return chart{title, format(top), lines}
	}
	return []chart{
		draw("CPU", percent, 0.125, line{Label: "of a core", values: &u.cores}),
		draw("Memory", func(n float64) string { return human.Memory(int64(n)) }, 1<<20, line{values: &u.memory}),
		draw("Network", perSecond, 1000, line{Label: "in", values: &u.received}, line{Label: "out", values: &u.sent}),
		draw("Disk", perSecond, 1000, line{Label: "read", values: &u.read}, line{Label: "written", values: &u.written}),
	}
}

// path returns the SVG path data for values, with gaps where nothing was measured.
func (u *usageTotals) path(values *series, top float64) string {
	var d strings.Builder
	for step, value := range values {
		switch y := 100 - 100*value/top; {
		case !u.measured[step]:
		case step > 0 && u.measured[step-1]:
			fmt.Fprintf(&d, "L%d %.1f", step, y)
		default:
			fmt.Fprintf(&d, "M%d %.1fh0", step, y) // h0 makes a single point visible
		}
	}
	return d.String()
}
