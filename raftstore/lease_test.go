package raftstore_test

import (
	"fmt"
	"testing"
	"time"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// grow registers that many nodes, and returns the leader once all members have adapted their timeouts.
func grow(b *bubble, nodes int) (*member, *tappedTransport) {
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
			l, tap := grow(b, nodes)
			term := <-l.Leadership()
			tap.delay.Store(int64(800 * time.Millisecond))
			time.Sleep(time.Minute)
			tap.delay.Store(0)
			if kept := term.Err() == nil; kept != keeps {
				b.Errorf("%d nodes: the leader kept its term: %t, want %t", nodes, kept, keeps)
			}
			time.Sleep(time.Second)
		})
	}
}

// TestExtendedLeaseConfirmsNothing isolates the leader of a large cluster. Its messages fail only after a timeout.
func TestExtendedLeaseConfirmsNothing(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, tap := grow(b, 1000)
		start := time.Now()
		tap.delay.Store(int64(5 * time.Second))
		isolate(l, b.members)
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
