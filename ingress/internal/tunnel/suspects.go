package tunnel

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
)

const (
	// SuspectInterval is the time between two rounds of probes of the suspects. It equals the timeout of a probe.
	SuspectInterval = 400 * time.Millisecond
	// hopefulRounds is the number of losses, two minutes' worth, after which only every slowRounds-th round probes a node.
	hopefulRounds, slowRounds = 300, 10
	// SlowInterval is the time between two such rounds.
	SlowInterval = slowRounds * SuspectInterval
)

// Suspects determines whether the kernels of a few nodes respond: those without a session and, while this node has none,
// those that have missed a round of the [Tracker]. It decides within a round or three, where the Tracker takes many
// seconds. Like the Tracker, it counts rounds instead of time. The zero value is ready to use.
type Suspects struct {
	round  int
	states map[string]*suspect // by node ID
}

type suspect struct {
	lost int // consecutive rounds without any response
	// limit is the number of losses that make the node silent.
	limit int
	// isComplete is set if all paths of the node responded in the last round.
	isComplete bool
}

// Next starts a round with the paths of a Want, and returns those to probe. missing has the nodes that the Tracker lost in
// its last round.
func (s *Suspects) Next(w *desired.Want, paths []Path, missing map[string]bool) (probe []Path) {
	s.round++
	before := s.states
	s.states = make(map[string]*suspect)
	for _, p := range paths {
		if isSuspect := p.Node.Stale || w.Leaderless && missing[p.NodeID]; !isSuspect {
			continue
		}
		state := before[p.NodeID]
		if state == nil {
			state = &suspect{limit: 1}
			if p.Node.Stale && !p.Node.Down { // no other evidence indicates a failure
				state.limit = threshold
			}
		}
		s.states[p.NodeID] = state
		if state.lost < hopefulRounds || s.round%slowRounds == 0 {
			probe = append(probe, p)
		}
	}
	return probe
}

// IsEmpty reports whether the current round has no suspects.
func (s *Suspects) IsEmpty() bool { return len(s.states) == 0 }

// AreLongSilent reports whether all suspects are probed only in the slow rounds.
func (s *Suspects) AreLongSilent() bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(s.states)), func(state *suspect) bool { return state.lost < hopefulRounds })
}

// SkipToSlowRound makes the next round a slow one.
func (s *Suspects) SkipToSlowRound() { s.round += slowRounds - 1 - s.round%slowRounds }

// Record stores the results of the current round. answered is indexed like probed.
func (s *Suspects) Record(probed []Path, answered []bool) {
	some, all := make(map[string]bool), make(map[string]bool)
	for i, p := range probed {
		_, isKnown := all[p.NodeID]
		all[p.NodeID] = answered[i] && (!isKnown || all[p.NodeID])
		some[p.NodeID] = answered[i] || some[p.NodeID]
	}
	for id, responds := range some {
		state := s.states[id]
		state.isComplete = all[id]
		state.lost++
		if responds {
			state.lost, state.limit = 0, threshold
		}
	}
}

// Silent returns the IDs of the nodes that do not respond, or nil.
func (s *Suspects) Silent() (ids map[string]bool) {
	for id, state := range s.states {
		if state.lost < state.limit {
			continue
		}
		if ids == nil {
			ids = make(map[string]bool)
		}
		ids[id] = true
	}
	return ids
}

// Responding returns the sorted IDs of the nodes of which all paths responded in the last round.
func (s *Suspects) Responding() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.states)), func(id string) bool { return !s.states[id].isComplete })
}

// PingOnce is like [Ping], but sends both kinds of request together and only once.
func PingOnce(ctx context.Context, netns string, w *desired.Want, paths []Path) (got []bool, err error) {
	const kinds = 2
	var answered []bool
	err = In(netns, paths, func(o Overlays) error {
		var probes [][]echo.Request
		for _, p := range paths {
			for _, request := range o.Attempts(w, p, SmallEcho)[:kinds] {
				probes = append(probes, []echo.Request{request})
			}
		}
		answered, err = echo.Try(ctx, probes)
		return err
	})
	for pair := range slices.Chunk(answered, kinds) {
		got = append(got, slices.Contains(pair, true))
	}
	return got, err
}
