// Package apitest provides the replicated state for API tests: only the state machine, plus a
// simulated concurrent writer that can win races.
package apitest

import (
	"context"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/call"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Store holds a state. It has no subscriptions.
type Store struct {
	// Races simulates a concurrent writer. Before each proposal, the store takes the next change from
	// this list and commits it.
	Races []func(*state.State) *raftpb.Change
	// Lost holds the errors that the next proposals return. The proposals are still applied, which simulates a leader
	// that fails after the commit but before it responds.
	Lost []error
	// Proposals counts the proposals.
	Proposals int

	t     testing.TB
	state *state.State
}

// New returns a store with the changes applied.
func New(t testing.TB, changes ...*raftpb.Change) *Store {
	t.Helper()
	s := &Store{t: t, state: state.NewState()}
	s.Commit(changes...)
	return s
}

// State returns the current state.
func (s *Store) State() *state.State { return s.state }

// Subscribe is not supported and panics.
func (s *Store) Subscribe() *raftstore.Subscription { panic("apitest: no subscriptions") }

// ProposeRequest applies changes as one command.
func (s *Store) ProposeRequest(_ context.Context, r state.Request, changes ...*raftpb.Change) (string, error) {
	s.Proposals++
	if len(s.Races) > 0 {
		race := s.Races[0]
		s.Races = s.Races[1:]
		s.Commit(race(s.state))
	}
	objectID, err := s.apply(r, changes...)
	if len(s.Lost) > 0 {
		err, s.Lost = s.Lost[0], s.Lost[1:]
		return "", err
	}
	return objectID, err
}

func (s *Store) apply(r state.Request, changes ...*raftpb.Change) (string, error) {
	cmd := proto.CloneOf(&raftpb.Command{RequestId: r.ID, RequestOf: r.Of, ProposedAt: timestamppb.Now(), Changes: changes})
	next, out := s.state.Apply(s.state.Index+1, cmd)
	s.state = next
	return out.ObjectID, out.Err
}

// Commit applies changes without a request ID, one command each.
func (s *Store) Commit(changes ...*raftpb.Change) {
	s.t.Helper()
	for _, c := range changes {
		if _, err := s.apply(state.Request{}, c); err != nil {
			s.t.Fatal(err)
		}
	}
}

// Request returns a call context that carries the given request ID.
func Request(t testing.TB, id string) context.Context {
	t.Helper()
	return metadata.NewIncomingContext(t.Context(), metadata.Pairs(call.RequestIDKey, id))
}
