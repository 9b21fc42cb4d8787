package raftstore_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// epoch is an index so high that a loop over all lower indexes would never finish.
const epoch = 1 << 50

// recoveryAt returns a recovery that adds a node at index.
func recoveryAt(m *member, index uint64, add string) raftstore.Recovery {
	return raftstore.Recovery{Addr: m.config.ID, Decide: func(*state.State) (uint64, []*raftpb.Change, error) {
		return index, []*raftpb.Change{node(add)}, nil
	}}
}

// checkRecovered starts a recovered member. It checks that the member leads a single-member cluster
// and, after a restart, replicates the given nodes to a new member.
func checkRecovered(t *testing.T, m, other *member, nodes ...string) {
	t.Helper()
	m.start()
	leader(t, []*member{m})
	if len(m.Members()) != 1 || m.State().Index < epoch {
		t.Errorf("members %v at index %d", m.Members(), m.State().Index)
	}
	propose(t, m, node("after"))
	restart(t, m)
	other.config.Dir = t.TempDir()
	other.start()
	heal([]*member{m, other})
	if err := m.AddVoter(t.Context(), other.config.ID, other.config.ID); err != nil {
		t.Fatal(err)
	}
	eventually(t, "copy", func() bool {
		return !slices.ContainsFunc(append(nodes, "after"), func(n string) bool { return !has(other, n) })
	})
}

// undeletableLog is a log that simulates a crash after a recovery has written its snapshot.
type undeletableLog struct{ raft.LogStore }

func (undeletableLog) DeleteRange(_, _ uint64) error { return errors.New("crash") }

func TestRecover(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms, m := b.T, b.members, b.members[2]
		propose(t, ms[0], node("a"))
		eventually(t, "copy", func() bool { return has(m, "a") })
		isolate(m, ms)
		ms[0].stop()
		ms[1].stop()
		time.Sleep(time.Minute)
		if err := m.Propose(t.Context(), node("b")); !errdefs.IsUnavailable(err) {
			t.Fatalf("write without a quorum: %v", err)
		}
		last, term := raftstore.LastEntry(m.Store)
		if events, err := raftstore.RecordedEvents(m.Store, 0); term == 0 || err != nil || len(events) != 1 || events[0].GetId() != "a" {
			t.Errorf("term %d, events %v, %v", term, events, err)
		}
		m.stop()

		for name, r := range map[string]raftstore.Recovery{"an index in use": recoveryAt(m, last, "x"), "a refused change": recoveryAt(m, epoch, "")} {
			if _, err := raftstore.Recover(t.Context(), m.config, r); !errdefs.IsInvalidArgument(err) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := raftstore.Recover(t.Context(), raftstore.Config{ID: "m9", Dir: t.TempDir()}, recoveryAt(m, epoch, "x")); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("recovery from an empty directory: %v, want a failed precondition", err)
		}
		crashing := m.config
		crashing.WrapLog = func(l raft.LogStore) raft.LogStore { return undeletableLog{l} }
		if _, err := raftstore.Recover(t.Context(), crashing, recoveryAt(m, epoch, "b")); err == nil {
			t.Fatal("Recover succeeded although the old log could not be deleted")
		}
		checkRecovered(t, m, ms[0], "a", "b")
	})
}

func TestRecoverFromAState(t *testing.T) {
	run(t, 2, func(b *bubble) {
		t, m := b.T, b.members[0]
		m.stop()
		b.members[1].stop()
		m.config.Dir = t.TempDir()
		r := recoveryAt(m, epoch, "b")
		r.From = storetest.State(t, node("a"))
		var err error
		if m.config.Recovered, err = raftstore.Recover(t.Context(), m.config, r); err != nil {
			t.Fatal(err)
		}
		m.start()
		given, _ := m.State().Node("a")
		m.stop()
		m.start()
		if stored, _ := m.State().Node("a"); stored == nil || stored != given {
			t.Error("the snapshot was read again")
		}
		start := time.Now()
		if err := errors.Join(raftstore.Campaign(m.Store), m.AwaitLeadership(t.Context())); err != nil || time.Since(start) > 0 {
			t.Errorf("leads after %s: %v", time.Since(start), err)
		}
		m.stop()
		checkRecovered(t, m, b.members[1], "a", "b")
	})
}
