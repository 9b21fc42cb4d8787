package raftstore

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/api/feature"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/state"
)

// Snapshot captures the current State and events. Both are immutable, so nothing is copied.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) { return f.capture(), nil }

func (f *FSM) capture() snapshot {
	s := snapshot{state: f.State(), events: f.events.View().Saved()}
	if feature.Timeline.In(s.state.Cluster()) {
		s.events.Milestones = f.milestones.Saved()
	}
	return s
}

// restoreHistory replaces the events and the milestones by those of a snapshot.
func (f *FSM) restoreHistory(s snapshot) {
	f.events.Restore(s.events)
	f.milestones.Restore(s.events.GetMilestones(), s.state.Time)
}

// Restore replaces the state with the contents of a snapshot. If the input is truncated, is not a snapshot or has a
// state format that this binary cannot read, Restore returns an error and leaves the state unchanged.
func (f *FSM) Restore(from io.ReadCloser) error {
	next, events, err := state.ReadSnapshotWithEvents(from)
	if err != nil {
		return err
	}
	old := f.state.Swap(next)
	f.restoreHistory(snapshot{next, events})
	// Any object may have changed, so publish all old and new refs. Subscribers look up each one.
	f.publish(append(old.Refs(), next.Refs()...))
	return nil
}

type snapshot struct {
	state  *state.State
	events *eventspb.Journal
}

// Persist writes the snapshot and closes the sink. After an error, it cancels the sink instead.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := state.WriteSnapshotWithEvents(sink, s.state, s.events); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release does nothing: the state is garbage collected once it is unreferenced.
func (snapshot) Release() {}
