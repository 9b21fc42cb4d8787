package samplecmd

import (
	"fmt"
	"math"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// maxCuts is the number of lines that one value of a series may start.
const maxCuts = 8

// line is a run of steps that are shown together.
type line struct {
	from, to int
	// point is nil if there are no samples. missing describes the gaps that affect the steps.
	point   *samplespb.Point
	missing string
}

// lines divides a series into lines. Unless eachStep is set, a line lasts while its values stay about the same.
func lines(h samples.History, s *samplespb.Series, eachStep bool) (all []line) {
	points, starts := h.Points(s), make(map[int]bool)
	for _, sig := range signalsOf(s.GetSubject().GetKind()) {
		for _, step := range sig.cuts(points) {
			starts[step] = true
		}
	}
	for step, p := range points {
		l := line{from: step, to: step + 1, point: p, missing: describe(h.GapsAt(s, step))}
		last := len(all) - 1
		isAlike := last >= 0 && all[last].missing == l.missing && (all[last].point == nil) == (p == nil)
		if isAlike && (p == nil || !eachStep && !starts[step]) {
			all[last].to++
		} else {
			all = append(all, l)
		}
	}
	for i, l := range all {
		if l.point != nil {
			all[i].point = samples.Join(points[l.from:l.to])
		}
	}
	if len(all) > 1 && all[0].point == nil && all[0].missing == "" { // the subject did not exist yet
		return all[1:]
	}
	return all
}

func describe(gaps []*samplespb.Gap) string {
	if len(gaps) == 0 {
		return ""
	}
	nodes := make(map[string]bool)
	for _, g := range gaps {
		nodes[g.GetNodeId()] = true
	}
	if len(nodes) > 1 {
		return fmt.Sprintf("%s, and %d more", samples.Describe(gaps[0]), len(nodes)-1)
	}
	return samples.Describe(gaps[0])
}

// signal is a value whose changes start lines.
type signal struct {
	// value returns NaN if a point does not have the value.
	value func(*samplespb.Point) float64
	// A change is ignored unless it exceeds minChange, and also minShare of the highest value.
	minChange, minShare float64
}

// measurement is the value of a signal in one step.
type measurement struct {
	step  int
	value float64
}

// cuts returns the steps at which the signal starts a line.
func (sig signal) cuts(points []*samplespb.Point) []int {
	var all []measurement
	low, high := math.Inf(1), math.Inf(-1)
	for step, p := range points {
		if v := sig.value(p); p != nil && !math.IsNaN(v) {
			all, low, high = append(all, measurement{step, v}), min(low, v), max(high, v)
		}
	}
	tolerance := max(sig.minChange, sig.minShare*high, (high-low)/maxCuts)
	cuts := cutsAt(all, tolerance)
	for len(cuts) > maxCuts && 2*tolerance < high-low { // only the largest changes
		tolerance *= 2
		cuts = cutsAt(all, tolerance)
	}
	if len(cuts) <= maxCuts {
		return cuts
	}
	thinned := make([]int, maxCuts) // the value flaps, and the first and last change matter most
	for i := range thinned {
		thinned[i] = cuts[i*(len(cuts)-1)/(maxCuts-1)]
	}
	return thinned
}

// cutsAt returns the steps at which the values since the previous cut would differ by more than a tolerance. The start
// of a gradual change is also a cut.
func cutsAt(all []measurement, tolerance float64) (cuts []int) {
	if len(all) == 0 {
		return nil
	}
	start, low, high := 0, all[0].value, all[0].value
	for i, m := range all {
		if low, high = min(low, m.value), max(high, m.value); high-low <= tolerance {
			continue
		}
		if onset := start + trendStart(all[start:i+1]); onset > start+1 && onset < i-1 {
			cuts = append(cuts, all[onset].step)
		}
		cuts = append(cuts, m.step)
		start, low, high = i, m.value, m.value
	}
	return cuts
}

// trendStart returns the index from which each measurement has moved in the direction of the last one.
func trendStart(all []measurement) int {
	i := len(all) - 1
	direction := all[i].value - all[i-1].value
	for i > 1 && (all[i-1].value-all[i-2].value)*direction > 0 {
		i--
	}
	return i
}
