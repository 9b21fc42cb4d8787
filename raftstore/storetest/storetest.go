// Package storetest runs the replicated store, or only its state machine, for tests of the packages
// that use it.
package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// New returns an in-memory, single-member store that is the leader. It uses the production
// timeouts, which cost nothing in a synctest bubble. It stops when the test ends.
func New(t testing.TB) *raftstore.Store {
	t.Helper()
	_, link := raft.NewInmemTransport("m1")
	s, err := raftstore.Open(t.Context(), raftstore.Config{ID: "m1", Transport: link})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	exited := make(chan error, 1)
	go func() { exited <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-exited; err != nil {
			t.Errorf("store: %v", err)
		}
	})
	if err := s.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	wait, done := context.WithTimeout(t.Context(), time.Minute)
	defer done()
	if err := s.AwaitLeadership(wait); err != nil {
		t.Fatal(err)
	}
	return s
}

// Start is the time of the first command that Apply applies.
func Start() time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC) }

// Apply returns the state after one command with these changes, proposed one second after the
// previous command. It needs no raft and no goroutine. The test fails if the command is rejected.
func Apply(t testing.TB, s *state.State, changes ...*raftpb.Change) *state.State {
	t.Helper()
	now := s.Time.Add(time.Second)
	if s.Index == 0 {
		now = Start()
	}
	return ApplyAt(t, s, now, changes...)
}

// ApplyAt is like Apply, but takes the time of the proposal.
func ApplyAt(t testing.TB, s *state.State, now time.Time, changes ...*raftpb.Change) *state.State {
	t.Helper()
	next, err := TryAt(s, now, changes...)
	if err != nil {
		t.Fatalf("apply: %v", err)
	}
	return next
}

// TryAt returns the state after one command, and the error if the command was rejected. The caller
// keeps ownership of the changes.
func TryAt(s *state.State, now time.Time, changes ...*raftpb.Change) (*state.State, error) {
	cmd := proto.CloneOf(&raftpb.Command{ProposedAt: timestamppb.New(now), Changes: changes})
	next, out := s.Apply(s.Index+1, cmd)
	return next, out.Err
}

// State returns the state after one command with these changes on an empty
// cluster.
func State(t testing.TB, changes ...*raftpb.Change) *state.State {
	t.Helper()
	return Apply(t, state.NewState(), changes...)
}
