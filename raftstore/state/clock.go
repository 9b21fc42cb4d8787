package state

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// Each leader uses its own clock. If the previous leader's clock was ahead, its timestamps are in
// the future, and any delay measured from them would last until the clock catches up. A command
// proposed earlier than the previous one therefore sets the clock back. Every timestamp that drives
// a delay is shifted, which preserves the intervals between them. Timestamps that are only
// displayed stay unchanged.

// slack is how far a command may be behind the previous one without setting the clock back. Within
// it, time stands still. It covers reordered proposals from one leader and the skew between
// synchronized clocks.
const slack = time.Second

// IsAhead reports whether the last command is so far ahead of now that the clock
// has to be set back.
func (s *State) IsAhead(now time.Time) bool { return s.Time.Sub(now) > slack }

// SetClock returns a change that only carries the current time.
func SetClock() *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetClock{SetClock: &raftpb.SetClock{}}}
}

// start sets the time of tx, the command that follows s, from now.
func start(tx *tx, s *State, now time.Time) {
	switch {
	case s.IsAhead(now):
		tx.now = now
		for _, t := range tx.tables() {
			t.setBack(tx, s.Time.Sub(now))
		}
	case now.Before(s.Time):
		tx.now = s.Time
	default:
		tx.now = now
	}
}

// setBack shifts the timestamps that drive delays in the table's objects.
func (t *table[T]) setBack(tx *tx, by time.Duration) {
	if t.kind.setBack == nil {
		return
	}
	// Collect first, because the table must not be written during iteration.
	for _, old := range slices.Collect(t.all()) {
		v := t.kind.setBack(old, by)
		t.put(v)
		tell(tx, t.kind, v)
	}
}

// earlier shifts each non-nil timestamp back.
func earlier(by time.Duration, times ...**timestamppb.Timestamp) {
	for _, at := range times {
		if *at != nil {
			*at = timestamppb.New((*at).AsTime().Add(-by))
		}
	}
}
