package chart

import (
	"encoding/json"
	"math"
	"strconv"
	"time"
)

// Mark is an entry of the timeline that is drawn on all charts of a page.
type Mark struct {
	// Shape is "change" for an instant, and "error" or "warning" for the period of a finding.
	Shape string `json:"shape"`
	// Start and End are Unix times.
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	Label string `json:"label"`
}

// Axis is the time axis that the charts of a page share.
type Axis struct {
	Span
	Marks []Mark
}

// JSON encodes the axis for charts.js.
func (a Axis) JSON() (string, error) {
	encoded, err := json.Marshal(struct {
		Range [2]int64 `json:"range"`
		Marks []Mark   `json:"marks"`
	}{a.unix(), append([]Mark{}, a.Marks...)})
	return string(encoded), err
}

func (s Span) unix() [2]int64 { return [2]int64{s.Start.Unix(), s.End.Unix()} }

// values is encoded with four significant digits, and with null for a missing value.
type values []float64

// MarshalJSON implements [json.Marshaler].
func (v values) MarshalJSON() ([]byte, error) {
	out := []byte{'['}
	for i, value := range v {
		if i > 0 {
			out = append(out, ',')
		}
		if math.IsNaN(value) || math.IsInf(value, 0) {
			out = append(out, "null"...)
		} else {
			out = strconv.AppendFloat(out, value, 'g', 4, 64)
		}
	}
	return append(out, ']'), nil
}

// JSON encodes the chart for charts.js. Each time is in seconds since the previous one, which compresses well.
func (c Chart) JSON() (string, error) {
	type line struct {
		Label   string `json:"label"`
		Values  values `json:"values"`
		IsLimit bool   `json:"isLimit,omitempty"`
	}
	data := struct {
		Unit   Unit       `json:"unit"`
		Deltas []int64    `json:"deltas"`
		Lines  []line     `json:"lines"`
		Gaps   [][2]int64 `json:"gaps"`
	}{Unit: c.Unit, Gaps: [][2]int64{}}
	previous := time.Unix(0, 0)
	for _, t := range c.Times {
		data.Deltas = append(data.Deltas, t.Unix()-previous.Unix())
		previous = t
	}
	for _, l := range c.Lines {
		data.Lines = append(data.Lines, line{l.Label, l.Values, l.IsLimit})
	}
	for _, gap := range c.Gaps {
		data.Gaps = append(data.Gaps, gap.unix())
	}
	encoded, err := json.Marshal(data)
	return string(encoded), err
}
