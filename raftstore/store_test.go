package raftstore_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/storetest"
)

func TestStateReflectsProposalOnReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storetest.New(t)
		for _, id := range []string{"a", "b", "c"} {
			if err := s.Propose(t.Context(), node(id)); err != nil {
				t.Fatal(err)
			}
			if _, ok := s.State().Node(id); !ok {
				t.Fatalf("%s was acknowledged but is missing from the state", id)
			}
		}
		if err := s.Propose(t.Context(), node("a")); !errdefs.IsAlreadyExists(err) || err.Error() != "node a exists already" {
			t.Errorf("rejected proposal: unexpected error %v", err)
		}
		if now := s.State().Time; now.IsZero() || now.After(time.Now()) {
			t.Errorf("state time = %v, want a non-zero time that is not in the future", now)
		}
		if err := s.Propose(t.Context(), node("d"), &raftpb.Change{}); !errdefs.IsInvalidArgument(err) {
			t.Errorf("an empty change: %v, want an invalid argument", err)
		}
		before := s.State().Index
		if err := s.Propose(t.Context()); err != nil || s.State().Index != before {
			t.Errorf("no change: %v, index %d after %d", err, s.State().Index, before)
		}
	})
}

func TestProposalTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storetest.New(t)
		svc := &clusterpb.Service{Id: "s1", Spec: &clusterpb.ServiceSpec{Name: "web", Labels: map[string]string{"x": strings.Repeat("x", 2<<20)}}}
		err := s.Propose(t.Context(), storetest.PutService(svc))
		if !errdefs.IsInvalidArgument(err) || !strings.HasPrefix(err.Error(), "the change takes 2.0 MiB, but at most 1.5 MiB fit in one log entry") {
			t.Errorf("got %v", err)
		}
		svc.Spec.Labels["x"] = strings.Repeat("x", 3<<19-200)
		if err := s.Propose(t.Context(), storetest.PutService(svc)); err != nil {
			t.Errorf("a proposal within the size limit: %v", err)
		}
	})
}

func TestProposeHonorsCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storetest.New(t)
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errors.New("the user has gone"))
		if err := s.Propose(ctx, node("a")); err == nil || !strings.Contains(err.Error(), "the user has gone") {
			t.Errorf("cancelled: %v", err)
		}
	})
}

func TestCallsOnClosedStore(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, ms := b.T, b.members
		propose(t, ms[0], node("a"))
		terms := ms[0].Leadership()
		term := <-terms
		ms[0].stop()
		if term.Err() == nil {
			t.Error("the term is still active after Close")
		}
		if _, open := <-terms; open {
			t.Error("a new term was delivered after Close")
		}
		if err := ms[0].Propose(t.Context(), node("b")); !errdefs.IsUnavailable(err) {
			t.Errorf("propose: %v", err)
		}
		if ms[0].IsLeader() {
			t.Error("the member is still the leader after Close")
		}
		if !has(ms[0], "a") {
			t.Error("the applied state is not readable after Close")
		}
	})
}

func TestMemberWithoutClusterWaits(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, ms := b.T, b.members
		m := &member{t: t, config: raftstore.Config{ID: "m9", Dir: t.TempDir()}}
		m.start()
		defer m.stop()
		time.Sleep(time.Minute)
		err := m.Propose(t.Context(), node("a"))
		if !errdefs.IsUnavailable(err) || err.Error() != "propose: the managers have no leader now: unavailable" {
			t.Errorf("propose: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.AwaitLeadership(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("await leadership: %v", err)
		}
		if err := ms[0].Bootstrap(t.Context()); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("bootstrapped twice: %v", err)
		}
	})
}

func TestConfigValidation(t *testing.T) {
	if _, err := raftstore.Open(t.Context(), raftstore.Config{}); err == nil {
		t.Error("Open accepted a config without an ID")
	}
}
