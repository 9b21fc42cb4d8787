package state

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// Each leader uses its own clock. If the previous leader's clock was ahead, its timestamps are in the future, and any
// delay measured from them would last until the clock catches up. The state machine therefore sets its clock back when
// a command's timestamp is earlier than the previous command's. Every timestamp from which a delay is measured is
// shifted by the same amount, which preserves the intervals between those timestamps. Timestamps that are only
// displayed stay unchanged.

// maxClockSkew is the largest lag behind the previous command's time that does not set the clock back. For a smaller
// lag, the state's time stays unchanged. The limit allows for reordered proposals from one leader, and for the skew
// between synchronized clocks.
const maxClockSkew = time.Second

// IsAhead reports whether the last command's timestamp is so far in the future that the clock has to be set back.
func (s *State) IsAhead(now time.Time) bool { return s.Time.Sub(now) > maxClockSkew }

// SetClock returns a change that only carries the current time.
func SetClock() *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetClock{SetClock: &raftpb.SetClock{}}}
}

// setTime sets the time of tx to the command's proposal time (now). s is the state before the command. setTime sets the
// clock back if necessary.
func (tx *tx) setTime(s *State, now time.Time) {
	switch {
	case s.IsAhead(now):
		tx.now = now
		for _, t := range tx.tables() {
			t.shiftTimes(tx, s.Time.Sub(now))
		}
		tx.shiftCredentials(s.Time.Sub(now))
	case now.Before(s.Time):
		tx.now = s.Time
	default:
		tx.now = now
	}
}

// shiftTimes shifts the timestamps from which delays are measured, in all of the table's objects.
func (t *table[T]) shiftTimes(tx *tx, by time.Duration) {
	if t.kind.shiftTimes == nil {
		return
	}
	// Collect first, because the table must not be written during iteration.
	for _, old := range slices.Collect(t.all()) {
		v := t.kind.shiftTimes(old, by)
		t.put(v)
		notify(tx, t.kind, v)
	}
}

// shiftBack shifts each non-nil timestamp back.
func shiftBack(by time.Duration, times ...**timestamppb.Timestamp) {
	for _, at := range times {
		if *at != nil {
			*at = timestamppb.New((*at).AsTime().Add(-by))
		}
	}
}
