package raftstore_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// grow registers the given number of nodes, and returns the leader once all members have adapted their timeouts. The
// members accept connections until the partitioned flag is set.
func grow(b *bubble, nodes int, partitioned *atomic.Bool) (*member, *tappedTransport) {
	for _, m := range b.members {
		m.config.Listening = func(string) bool { return !partitioned.Load() }
	}
	l, tap := tapLeader(b)
	var changes []*raftpb.Change
	for i := range nodes {
		changes = append(changes, node(fmt.Sprint("n", i)))
	}
	propose(b, l, changes...)
	time.Sleep(time.Second)
	return l, tap
}

// TestBusyLeaderKeepsItsTerm delays the responses of both followers for longer than a small cluster's timeouts.
func TestBusyLeaderKeepsItsTerm(t *testing.T) {
	for nodes, keeps := range map[int]bool{10: false, 500: true} {
		run(t, 3, func(b *bubble) {
			l, tap := grow(b, nodes, new(atomic.Bool))
			term := <-l.Leadership()
			tap.delay.Store(int64(3 * time.Second))
			time.Sleep(time.Minute)
			tap.delay.Store(0)
			if kept := term.Err() == nil; kept != keeps {
				b.Errorf("%d nodes: the leader kept its term: %t, want %t", nodes, kept, keeps)
			}
			time.Sleep(5 * time.Second)
		})
	}
}

// TestExtendedLeaseConfirmsNothing isolates the leader of a large cluster. The leader's messages fail only after a
// timeout.
func TestExtendedLeaseConfirmsNothing(t *testing.T) {
	run(t, 3, func(b *bubble) {
		var partitioned atomic.Bool
		l, tap := grow(b, 1000, &partitioned)
		start := time.Now()
		tap.delay.Store(int64(5 * time.Second))
		isolate(l, b.members)
		partitioned.Store(true)
		written := make(chan error)
		go func() { written <- l.Propose(b.Context(), node("lost")) }()
		if l.VerifyLeader(b.Context()) == nil || <-written == nil {
			b.Error("an isolated leader served a read or a write")
		}
		tap.delay.Store(0)
		propose(b, leader(b, b.members), node("next"))
		if took := time.Since(start); l.IsLeader() || took > 2*time.Second {
			b.Errorf("after %v the isolated member leads: %t; want another leader within 2s", took, l.IsLeader())
		}
		time.Sleep(5 * time.Second)
	})
}

// TestGracePeriodEnds silences the leader of a large cluster while its port stays open, as if its process were
// suspended.
func TestGracePeriodEnds(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, _ := grow(b, 1000, new(atomic.Bool))
		isolate(l, b.members)
		if time.Sleep(4 * time.Second); slices.ContainsFunc(b.members, func(m *member) bool { return m.IsLeader() != (m == l) }) {
			b.Error("the leader was replaced during the grace period")
		}
		start := time.Now()
		time.Sleep(2 * time.Second)
		if leader(b, b.members) == l || time.Since(start) > 3*time.Second {
			b.Error("the leader was not replaced at the end of the grace period")
		}
	})
}
