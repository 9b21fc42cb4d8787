package raftstore

import (
	"fmt"
	"strconv"

	"github.com/hashicorp/raft"

	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/state"
)

// Recorded is the state that a member's disk holds, whether its last entries
// are known to be committed or not: what a manager can go by that no other
// manager answers, since [Store.State] has entries only once a quorum confirms
// them. Do not decide by it what the cluster does.
func Recorded(s *Store) (*state.State, error) {
	fsm, _, err := s.disk.replay()
	if err != nil {
		return nil, err
	}
	return fsm.State(), nil
}

// RecordedEvents returns the events that led to [Recorded] after a log index, oldest first,
// as far as the journal keeps them.
func RecordedEvents(s *Store, after uint64) (events []*eventspb.Event, err error) {
	fsm, _, err := s.disk.replay()
	if err != nil {
		return nil, err
	}
	for view, at := fsm.events.View(), (&eventspb.Position{Index: after}); ; at = events[len(events)-1].GetPosition() {
		next, _, err := view.After(at)
		if err != nil || len(next) == 0 {
			return events, err
		}
		events = append(events, next...)
	}
}

// LastEntry returns the index and the term of the last entry that a member holds, in its
// log or in a snapshot; zeros if it has none. It does not wait for the disk.
func LastEntry(s *Store) (index, term uint64) {
	stats := s.raft.Stats() // the only place where raft tells the term
	for _, key := range []string{"last_log_term", "last_snapshot_term"} {
		n, _ := strconv.ParseUint(stats[key], 10, 64)
		term = max(term, n)
	}
	return s.raft.LastIndex(), term
}

// replay applies all that the disk holds, and returns the index of the last entry.
func (d *disk) replay() (fsm *FSM, index uint64, err error) {
	fsm = NewFSM()
	from, err := restoreNewest(fsm, d.snapshots)
	if err != nil {
		return nil, 0, err
	}
	last, err := d.log.LastIndex()
	if err != nil {
		return nil, 0, fmt.Errorf("read the raft log: %w", err)
	}
	for i := from + 1; i <= last; i++ {
		entry := new(raft.Log)
		if err := d.log.GetLog(i, entry); err != nil {
			return nil, 0, fmt.Errorf("read entry %d of the raft log: %w", i, err)
		}
		fsm.Apply(entry)
	}
	return fsm, max(from, last), nil
}

// restoreNewest restores the newest snapshot, if there is one, and returns the
// index that it reaches to.
func restoreNewest(fsm *FSM, snapshots raft.SnapshotStore) (index uint64, err error) {
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return 0, err
	}
	meta, content, err := snapshots.Open(metas[0].ID)
	if err != nil {
		return 0, fmt.Errorf("open snapshot %s: %w", metas[0].ID, err)
	}
	defer content.Close()
	if err := fsm.Restore(content); err != nil {
		return 0, fmt.Errorf("read snapshot %s: %w", meta.ID, err)
	}
	return meta.Index, nil
}
