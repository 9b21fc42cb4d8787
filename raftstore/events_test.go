package raftstore_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// TestEventsSurviveASnapshot checks that a member restored from a snapshot has the same events as a
// member that applied every entry, regardless of how the entries were batched.
func TestEventsSurviveASnapshot(t *testing.T) {
	var log []*raft.Log
	for i := range uint64(800) {
		log = append(log, entry(t, i+1, state.CreateTask(&clusterpb.Task{Id: fmt.Sprint("t", i)})))
	}
	full, restored := raftstore.NewFSM(), raftstore.NewFSM()
	full.ApplyBatch(log[:600])
	if err := restored.Restore(io.NopCloser(bytes.NewReader(persist(t, full)))); err != nil {
		t.Fatal(err)
	}
	full.ApplyBatch(log[600:])
	for _, l := range log[600:] {
		restored.Apply(l)
	}
	got := persist(t, restored)
	_, events, err := state.ReadSnapshotWithEvents(bytes.NewReader(got))
	if err != nil || len(events.GetBlocks()) != 2 || !bytes.Equal(got, persist(t, full)) {
		t.Errorf("the snapshots differ, or contain %d event blocks instead of 2 (%v)", len(events.GetBlocks()), err)
	}
}

type memorySink struct {
	raft.SnapshotSink
	data bytes.Buffer
}

func (s *memorySink) Write(p []byte) (int, error) { return s.data.Write(p) }
func (*memorySink) Close() error                  { return nil }

func persist(t *testing.T, f *raftstore.FSM) []byte {
	t.Helper()
	var sink memorySink
	s, err := f.Snapshot()
	if err == nil {
		err = s.Persist(&sink)
	}
	if err != nil {
		t.Fatal(err)
	}
	return sink.data.Bytes()
}
