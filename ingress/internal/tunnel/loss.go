package tunnel

import (
	"cmp"
	"context"
	"slices"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
)

const (
	// A round measures at most maxMeasured paths, each with burst packets.
	maxMeasured, burst = 4, 32
	// The loss of a path is a moving average, in which a burst has this weight. maxLoss caps it, so that it decays quickly.
	weight, maxLoss = 0.15, 0.25
	// Loss is heavy from heavyLoss until it is below lightLoss. A node has recovered once all its paths are below noLoss.
	heavyLoss, lightLoss, noLoss = 0.15, 0.10, 0.04
	// pathRounds is how long one path must lose packets before it is reported. A node that is the cause reports itself sooner.
	pathRounds = 8
)

// loss is the packet loss of one path.
type loss struct {
	attempts int // that the last answered probe needed
	suspect  bool
	average  float64
	heavy    int // consecutive bursts
}

// Suspects returns the paths whose loss must be measured. attempts is the result of [Ping] for probed. Only a
// varying number is suspicious, because a firewall or a long path delays every probe alike.
func (t *Tracker) Suspects(probed []Path, attempts []int) (suspects []Path) {
	for i, p := range probed {
		if s, n := &t.states[p.Key].loss, attempts[i]; t.states[p.Key].lost == 0 && p.Device == reserved.Overlay {
			s.suspect = s.suspect || s.attempts > 0 && n != s.attempts
			s.attempts = n
		}
	}
	for _, s := range t.paths {
		if s.down {
			s.loss = loss{}
		} else if s.loss.suspect {
			suspects = append(suspects, s.Path)
		}
	}
	slices.SortStableFunc(suspects, func(a, b Path) int { return cmp.Compare(t.states[b.Key].loss.average, t.states[a.Key].loss.average) })
	return suspects[:min(len(suspects), maxMeasured)]
}

// Burst sends burst packets on each path, and reports which of them have returned.
func Burst(ctx context.Context, netns string, w *desired.Want, paths []Path) (got []bool, err error) {
	err = In(netns, paths, func(o Overlays) error {
		var probes [][]echo.Request
		for _, p := range paths {
			reflected := o.Attempts(w, p, SmallEcho)[1:2]
			probes = append(probes, slices.Repeat([][]echo.Request{reflected}, burst)...)
		}
		got, err = echo.Try(ctx, probes)
		return err
	})
	return got, err
}

// RecordBursts stores the result of [Burst]. A packet counts as lost only if a later one has returned, because the end of
// a burst may only be delayed by a busy host, or cut off by a rate limit.
func (t *Tracker) RecordBursts(paths []Path, got []bool) {
	for i, returned := range slices.Collect(slices.Chunk(got, burst)) {
		lost, missing := 0, 0
		for _, ok := range returned {
			if ok {
				lost = missing
			} else {
				missing++
			}
		}
		s := &t.states[paths[i].Key].loss
		s.average = min(maxLoss, s.average+weight*(float64(lost)/burst-s.average))
		s.suspect = s.average >= noLoss/2
		if s.average >= heavyLoss || s.heavy > 0 && s.average >= lightLoss {
			s.heavy++
		} else {
			s.heavy = 0
		}
	}
}

// Loss reports whether this node loses packets on all the paths that it can measure. Otherwise it returns the single
// paths that do. Call it once per round.
func (t *Tracker) Loss() (ofNode bool, ofPaths []Path) {
	working, heavy, worst := 0, 0, 0.0
	for _, s := range t.paths {
		if s.loss.attempts > 0 {
			working++
		}
		if s.loss.heavy > 0 {
			heavy++
		}
		worst = max(worst, s.loss.average)
		if s.loss.heavy >= pathRounds {
			ofPaths = append(ofPaths, s.Path)
		}
	}
	onAllPaths := working > 1 && heavy >= min(working, maxMeasured)
	t.lossy = onAllPaths || t.lossy && worst >= noLoss
	if t.lossy {
		return true, nil
	}
	return false, ofPaths
}
