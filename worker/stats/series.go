package stats

import (
	"slices"
	"time"

	"github.com/muster/muster/proto/usage"
)

// minInterval is the shortest time over which a rate is computed. A measurement is also reused for this
// long, so that frequent requests cannot keep a node busy measuring.
const minInterval = 500 * time.Millisecond

// series is the points of one task.
type series struct {
	history ring
	// latest is the last point, and previous is a point at least minInterval older. Until such an older point exists,
	// both fields hold the last point.
	previous, latest point
}

func newSeries(p point) *series { return &series{history: newRing(p), previous: p, latest: p} }

// due reports whether the task must be measured at the given time: the latest point is at least minInterval old, or the
// history needs a point.
func (s *series) due(at time.Duration) bool { return at-s.latest.at >= minInterval || s.needsPoint(at) }

// needsPoint reports whether the history has no point yet for the period that contains the given time.
func (s *series) needsPoint(at time.Duration) bool {
	return at/usage.Period > s.history.last.at/usage.Period
}

func (s *series) add(p point) {
	switch {
	case p.at-s.latest.at >= minInterval:
		s.previous = s.latest
	case s.previous == s.latest:
		s.previous = p
	}
	s.latest = p
	if s.needsPoint(p.at) {
		s.history.add(p)
	}
}

// lastTwo returns the points from which the current rate is computed.
func (s *series) lastTwo() []point { return slices.Compact([]point{s.previous, s.latest}) }

// since returns the points for a time window. The parameter "from" is the time at which the window starts. The result
// consists of the last point at or before that time, the first point of each later step, and the latest point.
func (s *series) since(from, step time.Duration) []point {
	if s.latest.at <= from {
		return []point{s.latest}
	}
	step = max(step, usage.Period)
	var points []point
	for p := range s.history.all() {
		switch {
		case s.latest.at-p.at < minInterval: // superseded by the latest point
		case p.at <= from || len(points) == 0:
			points = append(points[:0], p)
		case p.at/step > points[len(points)-1].at/step:
			points = append(points, p)
		}
	}
	return append(points, s.latest)
}
