package raftstore_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
)

// member is a store under test that can be stopped and started again.
type member struct {
	*raftstore.Store
	t      testing.TB
	config raftstore.Config
	link   *raft.InmemTransport
	stop   func()
	// failure is a substring of the error expected from Run, or "" for no error.
	failure string
	// rpcTimeout, when set, replaces the default timeout of the in-memory transport.
	rpcTimeout time.Duration
}

// bubble is the fixture that run passes to a test.
type bubble struct {
	*testing.T
	members []*member
}

// run runs f in a synctest bubble with n members, each with its own directory. The first member is
// bootstrapped and adds the others.
func run(t *testing.T, n int, f func(b *bubble)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var ms []*member
		for i := range n {
			ms = append(ms, &member{t: t, config: raftstore.Config{ID: fmt.Sprintf("m%d", i+1), Dir: t.TempDir()}})
		}
		for _, m := range ms {
			m.start()
			t.Cleanup(func() { m.stop() })
		}
		heal(ms)
		if err := ms[0].Bootstrap(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := ms[0].AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, m := range ms[1:] {
			if err := ms[0].AddVoter(t.Context(), m.config.ID, m.config.ID); err != nil {
				t.Fatal(err)
			}
		}
		f(&bubble{T: t, members: ms})
	})
}

// start opens and runs the store on the existing contents of its directory.
func (m *member) start() {
	m.t.Helper()
	_, m.link = raft.NewInmemTransportWithTimeout(raft.ServerAddress(m.config.ID), cmp.Or(m.rpcTimeout, 500*time.Millisecond))
	m.config.Transport = m.link
	s, err := raftstore.Open(m.t.Context(), m.config)
	if err != nil {
		m.t.Fatal(err)
	}
	m.Store = s
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	m.stop = func() {
		m.stop = func() {}
		cancel()
		if err := <-done; (err != nil) != (m.failure != "") || !strings.Contains(fmt.Sprint(err), m.failure) {
			m.t.Errorf("%s ended with %v, want %q", m.config.ID, err, m.failure)
		}
	}
}

// isolate cuts a member off from the others.
func isolate(m *member, others []*member) {
	for _, o := range others {
		m.link.Disconnect(o.link.LocalAddr())
		o.link.Disconnect(m.link.LocalAddr())
	}
}

// heal connects every member to every other.
func heal(ms []*member) {
	for _, a := range ms {
		for _, b := range ms {
			if a != b {
				a.link.Connect(b.link.LocalAddr(), b.link)
			}
		}
	}
}

// leader waits until a quorum confirms a member of ms as the leader.
func leader(t testing.TB, ms []*member) (l *member) {
	t.Helper()
	// Election timeouts scale with the multiplier, and double after each split vote.
	limit := time.Duration(max(ms[0].config.Multiplier, 1)) * time.Minute
	within(t, limit, "a leader", func() bool {
		for _, m := range ms {
			if m.IsLeader() && m.VerifyLeader(t.Context()) == nil {
				l = m
				return true
			}
		}
		return false
	})
	return l
}

// eventually fails the test unless ok becomes true within a (fake) minute.
func eventually(t testing.TB, desc string, ok func() bool) {
	t.Helper()
	within(t, time.Minute, desc, ok)
}

func within(t testing.TB, limit time.Duration, desc string, ok func() bool) {
	t.Helper()
	for start := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > limit {
			t.Fatalf("timed out after %s waiting for: %s", limit, desc)
		}
	}
}

func propose(t testing.TB, m *member, c ...*raftpb.Change) {
	t.Helper()
	if err := m.Propose(t.Context(), c...); err != nil {
		t.Fatalf("propose to %s: %v", m.config.ID, err)
	}
}

func has(m *member, node string) bool {
	_, ok := m.State().Node(node)
	return ok
}
