package raftstore_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
)

// tappedTransport is a transport that delays responses and lets a test inject heartbeats.
type tappedTransport struct {
	raftstore.Transport
	delay     atomic.Int64 // a time.Duration
	sent      atomic.Int64
	term      atomic.Uint64 // of the last message
	heartbeat func(raft.RPC)
}

func (t *tappedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.sent.Add(1)
	t.term.Store(args.Term)
	defer time.Sleep(time.Duration(t.delay.Load()))
	return t.Transport.AppendEntries(id, to, args, resp)
}

func (t *tappedTransport) SetHeartbeatHandler(handle func(raft.RPC)) { t.heartbeat = handle }

// tapLeader restarts all members with tapped transports, and returns the leader.
func tapLeader(b *bubble) (*member, *tappedTransport) {
	taps := make(map[*member]*tappedTransport)
	for _, m := range b.members {
		m.stop()
		m.config.WrapTransport = func(t raftstore.Transport) raftstore.Transport {
			taps[m] = &tappedTransport{Transport: t}
			return taps[m]
		}
		m.start()
	}
	heal(b.members)
	l := leader(b, b.members)
	return l, taps[l]
}

func TestEarlierHeartbeatsDoNotConfirmRead(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, tap := tapLeader(b)
		tap.delay.Store(int64(120 * time.Millisecond))
		time.Sleep(110 * time.Millisecond) // both followers' responses are in flight
		isolate(l, b.members)
		if l.VerifyLeader(b.Context()) == nil {
			b.Error("VerifyLeader succeeded on a leader that was partitioned before the read started")
		}
		tap.delay.Store(0)
	})
}

func TestConcurrentReadsShareHeartbeats(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, tap := tapLeader(b)
		tap.delay.Store(int64(time.Millisecond))
		before := tap.sent.Load()
		var reads sync.WaitGroup
		for range 200 {
			reads.Go(func() {
				if err := l.VerifyLeader(b.Context()); err != nil {
					b.Error(err)
				}
			})
		}
		reads.Wait()
		if n := tap.sent.Load() - before; n > 20 {
			b.Errorf("200 reads took %d messages", n)
		}
		tap.delay.Store(0)
	})
}

// If a deposed leader wrote an entry in its successor's term, the entry would be indistinguishable from the successor's
// own entries.
func TestDeposedLeaderWritesNothing(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, tap := tapLeader(b)
		synctest.Wait()
		before := raftstore.StatsOf(l.Store).LastIndex
		tap.heartbeat(raft.RPC{RespChan: make(chan raft.RPCResponse, 1), Command: &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("next"), Addr: []byte("next")},
			Term:      tap.term.Load() + 1,
		}})
		if err := l.Propose(b.Context(), node("late")); err == nil || raftstore.StatsOf(l.Store).LastIndex != before {
			b.Errorf("the log went from %d to %d: %v", before, raftstore.StatsOf(l.Store).LastIndex, err)
		}
	})
}

func TestFollowersNoticeASilentLeaderInTime(t *testing.T) {
	run(t, 3, func(b *bubble) {
		for range 5 {
			time.Sleep(3 * time.Second)
			old := leader(b, b.members)
			isolate(old, b.members)
			time.Sleep(1160 * time.Millisecond)
			for _, m := range b.members {
				if id, _ := m.Leader(); id == old.ID() {
					b.Errorf("%s still follows %s", m.ID(), id)
				}
			}
			heal(b.members)
		}
	})
}
