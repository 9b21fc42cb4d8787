package raftstore_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
)

// TestLeaderThatCannotCommitStops: a follower whose disk is full still votes and answers
// heartbeats, so its leader stays one, and waits for its first commit without end.
func TestLeaderThatCannotCommitStops(t *testing.T) {
	run(t, 2, func(b *bubble) {
		t, ms := b.T, b.members
		var full atomic.Bool
		ms[1].stop() // first, or it would take over and have the longer log
		ms[0].stop()
		full.Store(true)
		ms[1].config.WrapLog = func(l raft.LogStore) raft.LogStore { return fullLog{l, &full} }
		ms[0].start()
		ms[1].start()
		heal(ms)
		eventually(t, "m1 elected", func() bool {
			id, _ := ms[0].Leader()
			return id == "m1"
		})
		time.Sleep(time.Minute)
		if id, _ := ms[0].Leader(); id != "m1" || ms[0].IsLeader() {
			t.Fatalf("%q is elected; m1 acts as the leader: %t", id, ms[0].IsLeader())
		}

		room := time.AfterFunc(time.Minute, func() { full.Store(false) }) // or a failure would never end
		defer room.Stop()
		began := time.Now()
		ms[0].stop()
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the stop took %s", took)
		}
	})
}

// lateHandOver is a transport on which the answer to a hand-over of the lead takes that long.
type lateHandOver struct {
	raftstore.Transport
	by time.Duration
}

func (l lateHandOver) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	defer time.Sleep(l.by)
	return l.Transport.TimeoutNow(id, to, req, resp)
}

// TestLeadComesBackBeforeItsHandOverIsAnswered: raft refuses all entries until then, also in a
// later term, and does not say when it takes them again.
func TestLeadComesBackBeforeItsHandOverIsAnswered(t *testing.T) {
	run(t, 2, func(b *bubble) {
		t, ms := b.T, b.members
		ms[0].stop()
		ms[0].config.WrapTransport = func(tr raftstore.Transport) raftstore.Transport { return lateHandOver{tr, 5 * time.Second} }
		ms[0].start()
		heal(ms)
		handOver := func(from *member) {
			t.Helper()
			if err := from.TransferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if leader(t, ms) != ms[0] {
			handOver(ms[1])
		}
		handOver(leader(t, ms[:1]))
		handOver(leader(t, ms[1:]))
		propose(t, leader(t, ms[:1]), node("a"))
	})
}
