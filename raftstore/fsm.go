package raftstore

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	auditpb "github.com/muster/muster/proto/audit/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/digest"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/journal/derive"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

// SnapshotEntry is a marker in the Extensions field of a log entry. The Data of a marked entry is a snapshot that
// replaces the state. Only a migration writes such an entry. Unlike a snapshot on disk, the entry takes effect only
// once a quorum has committed it.
const SnapshotEntry = "snapshot"

// FSM applies committed log entries to a state.State. Raft calls Apply from a single goroutine, so
// the only lock here guards the subscriber set.
type FSM struct {
	state      atomic.Pointer[state.State]
	events     journal.Journal
	milestones milestone.Log
	digests    digest.Recorder
	audit      func([]*auditpb.Record) // see Config.Audit

	mu   sync.Mutex
	subs map[*Subscription]struct{}
}

var _ raft.BatchingFSM = (*FSM)(nil)

// NewFSM returns an FSM holding the state before the first command.
func NewFSM() *FSM {
	f := &FSM{subs: make(map[*Subscription]struct{})}
	f.state.Store(state.NewState())
	return f
}

// State returns the latest applied state. It never blocks.
func (f *FSM) State() *state.State { return f.state.Load() }

// Apply applies one committed entry to the state. It returns an Outcome for the proposer. The Outcome is the same on
// every replica.
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies entries that were committed together. It publishes one State for the batch and
// wakes subscribers once.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	next := f.State()
	var touched []state.Ref
	var events []*eventspb.Event
	var milestones []*eventspb.Milestone
	for i, l := range logs {
		if l.Type != raft.LogCommand {
			continue // raft's own entries do not change the state
		}
		if string(l.Extensions) == SnapshotEntry {
			imported, err := state.ReadSnapshot(bytes.NewReader(l.Data))
			if err != nil {
				panic(fmt.Sprintf("raftstore: entry %d is not a snapshot: %v", l.Index, err))
			}
			next, touched = imported, slices.Concat(touched, next.Refs(), imported.Refs())
			continue
		}
		cmd := new(raftpb.Command)
		if err := proto.Unmarshal(l.Data, cmd); err != nil {
			// Panic, because skipping the entry would make this replica differ from the others.
			panic(fmt.Sprintf("raftstore: entry %d is not a command: %v", l.Index, err))
		}
		if err := format.CheckReadable(formatSetBy(cmd)); err != nil {
			// Panic, because later entries may use fields of the new format. Ignoring them would make this replica
			// diverge.
			panic(fmt.Sprintf("raftstore: entry %d: %v", l.Index, err))
		}
		after, out := next.Apply(l.Index, cmd)
		records := derive.Records(next, after, cmd, out)
		if len(records) > 0 && f.audit != nil {
			f.audit(records)
		}
		derived := derive.Events(next, after, cmd, out)
		milestones = append(milestones, milestone.Select(next, after, derived)...)
		events = append(events, derive.WithRecords(derived, after, records)...)
		f.digests.Applied(next, after)
		next, results[i] = after, out
		touched = append(touched, out.Touched...)
	}
	f.milestones.Append(milestones...)
	f.state.Store(next)
	f.publish(touched)
	f.events.Append(events...) // after the state, so that watchers can read the reported change
	return results
}
