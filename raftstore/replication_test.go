package raftstore_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestWritesReplicateToFollowers(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		propose(t, ms[0], node("a"), service("s1"))
		eventually(t, "copy on every member", func() bool { return has(ms[1], "a") && has(ms[2], "a") })
		want := storetest.Snapshot(t, ms[0].State())
		for _, m := range ms[1:] {
			if !bytes.Equal(want, storetest.Snapshot(t, m.State())) {
				t.Errorf("%s differs", m.config.ID)
			}
			err := m.Propose(t.Context(), node("b"))
			if !errdefs.IsUnavailable(err) || err.Error() != "propose: manager m1 at m1 is the leader: unavailable" {
				t.Errorf("propose to %s: %v", m.config.ID, err)
			}
			if id, addr := m.Leader(); id != "m1" || addr != "m1" {
				t.Errorf("%s follows %q at %q", m.config.ID, id, addr)
			}
			if m.IsLeader() {
				t.Errorf("%s leads", m.config.ID)
			}
			if m.Reachable() != nil {
				t.Errorf("follower %s reports reachability, want nil", m.config.ID)
			}
		}
	})
}

func TestLeaderFailureLosesNoWrites(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		old := ms[0]
		term := <-old.Leadership()
		for i := range 50 {
			propose(t, old, node(fmt.Sprintf("n%d", i)))
		}
		start := time.Now()
		isolate(old, ms[1:])
		next := leader(t, ms[1:])
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("a new leader after %v", took)
		}
		<-term.Done()
		for i := range 50 {
			if !has(next, fmt.Sprintf("n%d", i)) {
				t.Fatalf("n%d is lost", i)
			}
		}
		if err := old.Propose(t.Context(), node("lost")); !errdefs.IsUnavailable(err) {
			t.Errorf("write to the isolated member: %v", err)
		}
		if old.IsLeader() {
			t.Error("the isolated member is still the leader")
		}
		propose(t, next, node("after"))
		heal(ms)
		eventually(t, "catching up", func() bool { return has(old, "after") })
		if has(old, "lost") {
			t.Error("a write without a quorum was kept")
		}
	})
}

// TestRetriedWriteAppliesOnce covers the purpose of request IDs: the leader is partitioned
// during a commit, and the user retries on another member.
func TestRetriedWriteAppliesOnce(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		old := ms[0]
		// The partition races with the proposal, so the entry may or may not have been replicated.
		done := make(chan error, 1)
		go func() {
			_, err := old.ProposeRequest(t.Context(), state.Request{ID: "r1"}, service("s1"))
			done <- err
		}()
		isolate(old, ms[1:])
		if err := <-done; err != nil && !errdefs.IsUnavailable(err) {
			t.Fatalf("first try: %v", err)
		}
		next := leader(t, ms[1:])
		heal(ms)
		for range 3 {
			id, err := next.ProposeRequest(t.Context(), state.Request{ID: "r1"}, service("s1"))
			if err != nil || id != "s1" {
				t.Fatalf("retry: %q, %v", id, err)
			}
		}
		if svc, ok := next.State().ServiceByName("web"); !ok || svc.GetVersion() == 0 {
			t.Errorf("service %v", svc)
		}
	})
}

// TestLeaderHasAllAcknowledgedWrites checks that, after each leader change, the new leader's state contains every
// acknowledged write once a quorum has confirmed that leader.
func TestLeaderHasAllAcknowledgedWrites(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		var mu sync.Mutex
		var written []string
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for w := range 3 {
			wg.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					id := fmt.Sprintf("w%d-%d", w, i)
					for _, m := range ms {
						if m.Propose(ctx, node(id)) == nil {
							mu.Lock()
							written = append(written, id)
							mu.Unlock()
						}
					}
					time.Sleep(50 * time.Millisecond)
				}
			})
		}
		reads := 0
		for round := range 6 {
			victim := ms[round%3]
			if round%2 == 0 {
				isolate(victim, ms)
			}
			for range 60 {
				for _, m := range ms {
					mu.Lock()
					before := slices.Clone(written[max(0, len(written)-20):])
					mu.Unlock()
					if !m.IsLeader() || m.VerifyLeader(ctx) != nil || !m.IsLeader() {
						continue
					}
					s := m.State()
					reads++
					for _, id := range before {
						if _, ok := s.Node(id); !ok {
							t.Fatalf("%s read a state without %s", m.config.ID, id)
						}
					}
				}
				time.Sleep(20 * time.Millisecond)
			}
			heal(ms)
		}
		cancel()
		wg.Wait()
		if reads < 100 || len(written) < 100 {
			t.Errorf("only %d reads and %d writes succeeded", reads, len(written))
		}
	})
}

func TestPlannedTransferIsFast(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		start := time.Now()
		ms[0].stop()
		next := leader(t, ms[1:])
		propose(t, next, node("a"))
		if took := time.Since(start); took > 200*time.Millisecond {
			t.Errorf("a planned stop left the cluster without a leader for %v, want at most 200ms", took)
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		term := <-ms[0].Leadership()
		if err := ms[0].TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-term.Done()
		next := leader(t, ms[1:])
		<-next.Leadership()
		if err := next.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := leader(t, ms).VerifyLeader(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestSlowReaderSeesOnlyLatestTerm checks that a slow reader of Leadership sees only the latest term.
func TestSlowReaderSeesOnlyLatestTerm(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		for range 5 {
			l := leader(t, ms)
			if err := l.TransferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		l := leader(t, ms)
		if term := <-l.Leadership(); term.Err() != nil {
			t.Error("the received term has ended although its member is the leader")
		}
		if !l.IsLeader() {
			t.Error("a term was received before its member became the leader")
		}
	})
}

func TestMembers(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		want := []raftstore.Member{{ID: "m1", Addr: "m1", Voter: true}, {ID: "m2", Addr: "m2", Voter: true}, {ID: "m3", Addr: "m3", Voter: true}}
		if d := cmp.Diff(want, ms[0].Members()); d != "" {
			t.Errorf("members (-want +got):\n%s", d)
		}
		reachable := func(want map[string]bool) {
			t.Helper()
			eventually(t, fmt.Sprint(want), func() bool { return cmp.Equal(want, ms[0].Reachable()) })
		}
		reachable(map[string]bool{"m1": true, "m2": true, "m3": true})
		isolate(ms[2], ms)
		reachable(map[string]bool{"m1": true, "m2": true, "m3": false})

		// With m3 unreachable, the quorum needs m2.
		err := ms[0].RemoveMember(t.Context(), "m2")
		if !errdefs.IsFailedPrecondition(err) || err.Error() != `without m2, only 1 of 2 managers can be reached, which is not a quorum: first bring back m3, or run "muster node demote m3": failed precondition` {
			t.Errorf("remove m2: %v", err)
		}
		if err := ms[1].RemoveMember(t.Context(), "m3"); !errdefs.IsUnavailable(err) {
			t.Errorf("remove on a follower: %v", err)
		}
		if err := ms[0].RemoveMember(t.Context(), "m9"); !errdefs.IsNotFound(err) {
			t.Errorf("remove m9: %v", err)
		}
		for _, id := range []string{"m3", "m2"} {
			if err := ms[0].RemoveMember(t.Context(), id); err != nil {
				t.Fatalf("remove %s: %v", id, err)
			}
		}
		if d := cmp.Diff(want[:1], ms[0].Members()); d != "" {
			t.Errorf("members (-want +got):\n%s", d)
		}
		if err := ms[0].RemoveMember(t.Context(), "m1"); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("removing the last member: %v, want a failed precondition", err)
		}
		propose(t, ms[0], node("alone"))
	})
}

func TestUnreachableMemberIsNotAdded(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, ms := b.T, b.members
		err := ms[0].AddVoter(t.Context(), "m2", "nowhere:2377")
		if !errdefs.IsUnavailable(err) {
			t.Errorf("got %v", err)
		}
		if got := len(ms[0].Members()); got != 1 {
			t.Errorf("%d members after adding an unreachable one, want 1", got)
		}
		propose(t, ms[0], node("a"))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := ms[0].AddVoter(ctx, "m2", "nowhere:2377"); err == nil {
			t.Error("added")
		}
		if got := len(ms[0].Members()); got != 1 {
			t.Errorf("%d members after a canceled call, want 1", got)
		}
	})
}

func TestLeaderRemovesItself(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		if err := ms[0].RemoveMember(t.Context(), "m1"); err != nil {
			t.Fatal(err)
		}
		next := leader(t, ms[1:])
		propose(t, next, node("a"))
		time.Sleep(10 * time.Second)
		if ms[0].IsLeader() || has(ms[0], "a") {
			t.Error("the removed member is still the leader or still receives writes")
		}
		if got := len(next.Members()); got != 2 {
			t.Errorf("%d members", got)
		}
	})
}

// TestAddressOfAMemberChanges stops the member before it changes the address. If the member still responded at its old
// address, raft would read that address while storing the new one. The race is harmless, but the race detector reports
// it.
func TestAddressOfAMemberChanges(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		ms[2].stop()
		if err := ms[0].AddVoter(t.Context(), "m3", "elsewhere"); err != nil {
			t.Fatal(err)
		}
		if got := ms[0].Members()[2]; got.Addr != "elsewhere" || !got.Voter {
			t.Errorf("got %+v", got)
		}
		if err := ms[0].AddVoter(t.Context(), "m2", "m2"); err != nil {
			t.Errorf("AddVoter with an unchanged address: %v", err)
		}
	})
}

// TestNewMemberGetsASnapshot adds a member after the start of the log has been compacted.
func TestNewMemberGetsASnapshot(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, ms := b.T, b.members
		ms[0].stop()
		ms[0].config.SnapshotThreshold, ms[0].config.TrailingLogs = 50, 10
		ms[0].config.SnapshotInterval = time.Second
		ms[0].start()
		leader(t, ms)
		for i := range 200 {
			propose(t, ms[0], node(fmt.Sprintf("n%d", i)))
		}
		time.Sleep(5 * time.Second)
		propose(t, ms[0], node("last"))
		m2 := &member{t: t, config: raftstore.Config{ID: "m2", Dir: t.TempDir()}}
		m2.start()
		defer m2.stop()
		sub := m2.Subscribe()
		defer sub.Close()
		heal([]*member{ms[0], m2})
		if err := ms[0].AddVoter(t.Context(), "m2", "m2"); err != nil {
			t.Fatal(err)
		}
		eventually(t, "state on the new member", func() bool { return has(m2, "last") })
		if !bytes.Equal(storetest.Snapshot(t, ms[0].State()), storetest.Snapshot(t, m2.State())) {
			t.Error("the new member differs")
		}
		<-sub.C
		if got := len(sub.Take()); got != 201 {
			t.Errorf("the subscription reported %d objects, want 201", got)
		}
	})
}
