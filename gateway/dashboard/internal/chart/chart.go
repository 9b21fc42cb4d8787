// Package chart describes the charts that assets/static/charts.js draws, and provides their text alternatives.
package chart

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/route/routestats"
)

// Unit is the unit of a chart's values. charts.js has a format for each.
type Unit string

// The units.
const (
	Percent        Unit = "percent"
	Memory         Unit = "memory"
	Bytes          Unit = "bytes"
	BytesPerSecond Unit = "bytes/s"
	PerSecond      Unit = "1/s"
	Seconds        Unit = "seconds"
)

// Format formats a value. It returns "–" for NaN.
func (u Unit) Format(value float64) string {
	switch {
	case math.IsNaN(value):
		return "–"
	case u == Percent:
		return fmt.Sprintf("%.1f%%", value)
	case u == Memory:
		return human.Memory(int64(value))
	case u == Bytes:
		return human.Size(int64(value))
	case u == BytesPerSecond:
		return human.Size(int64(value)) + "/s"
	case u == Seconds:
		return routestats.Latency(time.Duration(value * float64(time.Second)))
	}
	return fmt.Sprintf("%.2f/s", value)
}

// Chart has lines with one value for each of its times.
type Chart struct {
	Title string
	Unit  Unit
	// Times are ascending. A value describes the period that ends at its time, so an effect never precedes its cause.
	Times []time.Time
	Lines []Line
	// Gaps are the periods in which values are missing or too low, because a node has no samples.
	Gaps []Span
}

// Span is a period.
type Span struct{ Start, End time.Time }

// Line is a series of values. NaN stands for a missing value.
type Line struct {
	Label  string
	Values []float64
	// IsLimit marks a limit or a capacity.
	IsLimit bool
}

// NewLine returns a line of n values. value returns NaN for a missing one.
func NewLine(label string, n int, value func(i int) float64) Line {
	l := Line{Label: label, Values: make([]float64, n)}
	for i := range l.Values {
		l.Values[i] = value(i)
	}
	return l
}

// AsLimit returns l as a limit.
func (l Line) AsLimit() Line {
	l.IsLimit = true
	return l
}

// Latest returns the last value, which may be missing.
func (l Line) Latest() float64 {
	if len(l.Values) == 0 {
		return math.NaN()
	}
	return l.Values[len(l.Values)-1]
}

// HasLatest reports whether the last value exists.
func (l Line) HasLatest() bool { return !math.IsNaN(l.Latest()) }

// Peak returns the highest value, or NaN if there is none.
func (l Line) Peak() float64 { return peak(l.Values) }

// IsEmpty reports whether all values are missing.
func (l Line) IsEmpty() bool { return math.IsNaN(l.Peak()) }

func peak(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	return slices.MaxFunc(values, cmp.Compare) // cmp.Compare orders NaN first
}

// Add appends the lines that have values.
func (c *Chart) Add(lines ...Line) {
	c.Lines = append(c.Lines, slices.DeleteFunc(lines, Line.IsEmpty)...)
}

// timeLayout formats the times of summaries and tables.
const timeLayout = "Jan 02 15:04:05"

// Summary is the text alternative of the picture.
func (c Chart) Summary() string {
	sentences := []string{c.Title + "."}
	for _, l := range c.Lines {
		if l.IsLimit {
			sentences = append(sentences, fmt.Sprintf("%s: %s.", l.Label, c.Unit.Format(l.Peak())))
			continue
		}
		at := c.Times[slices.Index(l.Values, l.Peak())].UTC().Format(timeLayout)
		sentences = append(sentences, fmt.Sprintf("%s: peak %s at %s UTC, latest %s.", l.Label, c.Unit.Format(l.Peak()), at, c.Unit.Format(l.Latest())))
	}
	if len(c.Gaps) > 0 {
		sentences = append(sentences, "Some samples are missing.")
	}
	return strings.Join(sentences, " ")
}

// tableRows is the maximum number of rows in the table of a chart.
const tableRows = 12

// Table returns the values as text, newest first. A row has a time, and then each line's peak since the row before.
func (c Chart) Table() (rows [][]string) {
	stride := (len(c.Times) + tableRows - 1) / tableRows
	for end := len(c.Times); end > 0; end -= stride {
		row := []string{c.Times[end-1].UTC().Format(timeLayout)}
		for _, l := range c.Lines {
			row = append(row, c.Unit.Format(peak(l.Values[max(0, end-stride):end])))
		}
		rows = append(rows, row)
	}
	return rows
}
