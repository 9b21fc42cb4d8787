package tunnel

import (
	"cmp"
	"slices"
)

const (
	// batch is the number of paths per round from each of three groups: those that are up, those that are down, and those
	// whose last result contradicts their state.
	batch = 32
	// threshold is the number of consecutive results that change a path's state.
	threshold = 3
	// setupRounds is the number of losses after which a path that has never worked is reported. Its node may still be
	// creating the tunnel, and WireGuard repeats a handshake only every 5 s.
	setupRounds = 6
	// examineEvery is the number of losses after which a broken path is examined again.
	examineEvery = 10
)

// Tracker selects the paths to probe in each round, and derives their states from the results. It counts rounds
// instead of time, so a process that gets no CPU time finds no failures. The zero value is ready to use.
type Tracker struct {
	round  int
	paths  []*state
	states map[Key]*state
	lossy  bool // this node loses packets
	// Leaderless is true if this node had no session at the start of the round.
	Leaderless bool
}

type state struct {
	Outage

	probed         int // the round of the last probe
	lost, answered int // consecutive results
	hasWorked      bool
	down, reported bool
	loss           loss
}

// Next starts a round with the current paths. It returns the paths to probe, and those of them to examine. Nodes of
// older versions are skipped, because a missing response proves nothing about them.
func (t *Tracker) Next(paths []Path) (probe, examine []Path) {
	t.round++
	before := t.states
	t.paths, t.states = nil, make(map[Key]*state, len(paths))
	for _, p := range paths {
		s := before[p.Key]
		if s == nil || p.Node.Legacy {
			s = &state{}
		}
		s.Path = p
		t.states[p.Key] = s
		t.paths = append(t.paths, s)
	}
	taken := make(map[string]int)
	for _, s := range slices.SortedStableFunc(slices.Values(t.paths), func(a, b *state) int { return cmp.Compare(a.probed, b.probed) }) {
		if s.Node.Legacy {
			continue
		}
		taken[s.group()]++
		if taken[s.group()] > batch {
			continue
		}
		s.probed = t.round
		probe = append(probe, s.Path)
		if (s.lost+1)%examineEvery == threshold {
			examine = append(examine, s.Path)
		}
	}
	return probe, examine
}

func (s *state) group() string {
	switch {
	case s.down != (s.lost > 0):
		return "changing"
	case s.down:
		return "down"
	}
	return "up"
}

// Record stores the results of the current round. answered is indexed like probed.
func (t *Tracker) Record(probed []Path, answered []bool, examined []Outage) {
	wasReported := make(map[Key]bool, len(probed))
	for i, p := range probed {
		wasReported[p.Key] = t.states[p.Key].reported
		t.states[p.Key].record(answered[i]) //nolint:gosec // both slices have the same length
	}
	for _, o := range examined {
		if s := t.states[o.Key]; s.lost > 0 { // the cause of a path that is recovering must not change
			s.Outage = o
		}
	}
	// A node that reaches neither a leader nor the other host may have lost its own link. A report would reach the
	// managers only after the repair, and keep traffic away from this node for three more rounds.
	for _, p := range probed {
		if s := t.states[p.Key]; t.Leaderless && s.HostSilent && !wasReported[p.Key] {
			s.reported = false
		}
	}
}

func (s *state) record(answered bool) {
	if !answered {
		s.answered = 0
		s.lost++
		s.down = s.down || s.lost >= threshold
		s.reported = s.down && (s.hasWorked || s.lost >= setupRounds)
		return
	}
	s.lost = 0
	s.answered++
	s.hasWorked = true
	// A path that was only slow to come up is used immediately.
	s.down = s.reported && s.answered < threshold
	s.reported = s.down
}

// Status is the state of all paths.
type Status struct {
	// Working are the paths that have responded and are not down, and those that are not probed.
	Working []Path
	// Down are the paths that traffic should avoid, and Outages are those of them that should be reported.
	Down    []Path
	Outages []Outage
}

// Status returns the current state.
func (t *Tracker) Status() (status Status) {
	for _, s := range t.paths {
		if s.down {
			status.Down = append(status.Down, s.Path)
		} else if s.hasWorked || s.Node.Legacy {
			status.Working = append(status.Working, s.Path)
		}
		if s.reported {
			status.Outages = append(status.Outages, s.Outage)
		}
	}
	return status
}

// Missing returns the IDs of the nodes of which no path responded to its last probe.
func (t *Tracker) Missing() map[string]bool {
	missing := make(map[string]bool)
	for _, s := range t.paths {
		if s.lost > 0 {
			missing[s.NodeID] = true
		}
	}
	for _, s := range t.paths {
		if s.lost == 0 {
			delete(missing, s.NodeID)
		}
	}
	return missing
}
