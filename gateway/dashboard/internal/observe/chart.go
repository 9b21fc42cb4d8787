package observe

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

const (
	// chartSteps is the width of a chart in SVG units. The height is 100. The browser scales the chart.
	chartSteps = 60
	// The axes are labeled at the ends of this many equal intervals. The template draws the grid to match.
	xIntervals, yIntervals = 5, 4
	// tableStride is the number of steps between two rows of the table of values.
	tableStride = 4
)

// series holds values at equal time intervals. The last value is the current one.
type series [chartSteps + 1]float64

// usageTotals is the combined resource usage of tasks.
type usageTotals struct {
	cores, memory, received, sent, read, written series
	// The limits are the sums over the measured tasks. They are infinite if one of those tasks has no limit.
	coreLimit, memoryLimit series
	// measured is false at the steps for which no task has samples.
	measured [chartSteps + 1]bool
	// limitName is the label of the limits.
	limitName string
	window    time.Duration
	end       time.Time
}

// totals sums the usage of the tasks over the time window that ends at now.
func totals(tasks []*statspb.TaskStats, window time.Duration, now time.Time) *usageTotals {
	u := usageTotals{limitName: "limit", window: window, end: now}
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
				u.coreLimit[step] += cmp.Or(float64(t.GetLimitNanoCpus())/1e9, math.Inf(1))
				u.memoryLimit[step] += cmp.Or(float64(t.GetLimitMemoryBytes()), math.Inf(1))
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

// limitTo replaces the tasks' limits with the capacity of their node.
func (u *usageTotals) limitTo(capacity *clusterpb.Resources) {
	u.limitName = "capacity"
	for step := range u.measured {
		u.coreLimit[step], u.memoryLimit[step] = float64(capacity.GetNanoCpus())/1e9, float64(capacity.GetMemoryBytes())
	}
}

// at returns the time of a step in UTC.
func (u *usageTotals) at(step int) time.Time {
	return u.end.Add(-u.window * time.Duration(chartSteps-step) / chartSteps).UTC()
}

// clock formats the time of a step. It has seconds only if the labels of the x axis are not whole minutes apart.
func (u *usageTotals) clock(step int) string {
	at := u.at(step)
	if u.window%(xIntervals*time.Minute) != 0 {
		return at.Format(time.TimeOnly)
	}
	return at.Format("15:04")
}

// has reports whether a series has a value at a step.
func (u *usageTotals) has(values *series, step int) bool {
	return u.measured[step] && !math.IsInf(values[step], 0)
}

// peak returns the step with the highest value, or -1 if the series has no value.
func (u *usageTotals) peak(values *series) int {
	highest := -1
	for step, value := range values {
		if u.has(values, step) && (highest < 0 || value >= values[highest]) {
			highest = step
		}
	}
	return highest
}

// chart has one or two lines and an optional limit, on a scale from 0 to Top.
type chart struct {
	Title, Top string
	Lines      []line
	// Limit is nil for a quantity that cannot be limited. Limit.Now is empty if there is no limit at present.
	Limit *line
	// Levels labels the y axis from the top, and Times labels the x axis.
	Levels, Times []string
	// Summary is the text alternative.
	Summary string

	format func(float64) string
	// decimal is set if the units are powers of 1,000.
	decimal bool
}

// nextScale returns the next higher scale that has round labels. Decimal scales are 1, 2, 4, 10, 20 and so on.
func (c chart) nextScale(top float64) float64 {
	if c.decimal && top == 4*math.Pow10(int(math.Log10(top))) {
		return 2.5 * top
	}
	return 2 * top
}

type line struct {
	// Path is SVG path data.
	Label, Now, Path string

	values *series
}

func charts(u *usageTotals) []chart {
	memory := func(n float64) string { return human.Memory(int64(n)) }
	return []chart{
		u.draw(chart{Title: "CPU", format: percent, Lines: []line{{Label: "of a core", values: &u.cores}}, Limit: &line{Label: u.limitName, values: &u.coreLimit}}, 0.125),
		u.draw(chart{Title: "Memory", format: memory, Lines: []line{{Label: "used", values: &u.memory}}, Limit: &line{Label: u.limitName, values: &u.memoryLimit}}, 1<<20),
		u.draw(chart{Title: "Network", format: perSecond, decimal: true, Lines: []line{{Label: "in", values: &u.received}, {Label: "out", values: &u.sent}}}, 1000),
		u.draw(chart{Title: "Disk", format: perSecond, decimal: true, Lines: []line{{Label: "read", values: &u.read}, {Label: "written", values: &u.written}}}, 1000),
	}
}

// draw completes a chart. The parameter "least" is the minimum scale, so that an idle task's noise appears flat.
func (u *usageTotals) draw(c chart, least float64) chart {
	var lines []*line
	for i := range c.Lines {
		lines = append(lines, &c.Lines[i])
	}
	if c.Limit != nil {
		lines = append(lines, c.Limit)
	}
	top := least
	for _, l := range lines {
		for step := u.peak(l.values); step >= 0 && top < l.values[step]; {
			top = c.nextScale(top)
		}
	}
	c.Top, c.Summary = c.format(top), fmt.Sprintf("%s from %s to %s UTC.", c.Title, u.clock(0), u.clock(chartSteps))
	for _, l := range lines {
		if l.Path = u.path(l.values, top); u.has(l.values, chartSteps) {
			l.Now = c.format(l.values[chartSteps])
		}
	}
	for _, l := range c.Lines {
		if step := u.peak(l.values); step >= 0 {
			c.Summary += fmt.Sprintf(" Peak %s %s at %s, now %s.", c.format(l.values[step]), l.Label, u.clock(step), cmp.Or(l.Now, "unknown"))
		}
	}
	if c.Limit != nil && c.Limit.Now != "" {
		c.Summary += fmt.Sprintf(" The %s is %s.", c.Limit.Label, c.Limit.Now)
	}
	for i := range yIntervals + 1 {
		c.Levels = append(c.Levels, c.format(top*float64(yIntervals-i)/yIntervals))
	}
	for i := range xIntervals + 1 {
		c.Times = append(c.Times, u.clock(i*chartSteps/xIntervals))
	}
	return c
}

// path returns the SVG path data for values, with gaps where there are none.
func (u *usageTotals) path(values *series, top float64) string {
	var d strings.Builder
	for step, value := range values {
		switch y := 100 - 100*value/top; {
		case !u.has(values, step):
		case step > 0 && u.has(values, step-1):
			fmt.Fprintf(&d, "L%d %.1f", step, y)
		default:
			fmt.Fprintf(&d, "M%d %.1fh0", step, y) // h0 makes a single point visible
		}
	}
	return d.String()
}

// table returns the values of the charts as text, newest first. A row has the time, and then one value per line.
func (u *usageTotals) table(all []chart) (rows [][]string) {
	for step := chartSteps; step >= 0; step -= tableStride {
		if !u.measured[step] {
			continue
		}
		row := []string{u.at(step).Format(time.TimeOnly)}
		for _, c := range all {
			for _, l := range c.Lines {
				row = append(row, c.format(l.values[step]))
			}
		}
		rows = append(rows, row)
	}
	return rows
}
