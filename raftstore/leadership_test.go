package raftstore_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
)

// handTo makes m the leader, unless it is.
func (b *bubble) handTo(m *member) {
	b.Helper()
	if l := leader(b, b.members); l != m {
		if err := l.TransferLeadership(b.Context(), m.ID()); err != nil {
			b.Fatal(err)
		}
	}
	leader(b, []*member{m})
}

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

// getLeadBack has m1 hand the lead to m2, whose answer takes that long, and m2 hand it back.
func getLeadBack(b *bubble, answer time.Duration) {
	b.Helper()
	ms := b.members
	ms[0].stop()
	ms[0].config.WrapTransport = func(tr raftstore.Transport) raftstore.Transport { return lateHandOver{tr, answer} }
	ms[0].start()
	heal(ms)
	b.handTo(ms[0])
	b.handTo(ms[1])
	if err := ms[1].TransferLeadership(b.Context()); err != nil {
		b.Fatal(err)
	}
}

// TestLeadComesBackBeforeItsHandOverIsAnswered: raft refuses all entries until then, also in a
// later term, and does not say when it takes them again.
func TestLeadComesBackBeforeItsHandOverIsAnswered(t *testing.T) {
	run(t, 2, func(b *bubble) {
		getLeadBack(b, 5*time.Second)
		propose(b, leader(b, b.members[:1]), node("a"))
	})
}

// TestHandOverThatNeverEnds: only a new raft takes entries again.
func TestHandOverThatNeverEnds(t *testing.T) {
	run(t, 2, func(b *bubble) {
		m1 := b.members[0]
		getLeadBack(b, 2*time.Minute)
		m1.failure = "hand-over"
		time.Sleep(3 * time.Minute)
		m1.stop()
		m1.failure, m1.config.WrapTransport = "", nil
		m1.start()
		heal(b.members)
		propose(b, leader(b, b.members), node("a"))
	})
}

// TestNoHandOverToWhoCannotWrite: it has all that is committed, for nothing is any more.
func TestNoHandOverToWhoCannotWrite(t *testing.T) {
	run(t, 2, func(b *bubble) {
		m1, m2 := b.members[0], b.members[1]
		var full atomic.Bool
		m2.stop()
		m2.config.WrapLog = func(l raft.LogStore) raft.LogStore { return fullLog{l, &full} }
		m2.start()
		heal(b.members)
		b.handTo(m1)
		propose(b, m1, node("before"))
		full.Store(true)
		if err := m1.Propose(b.Context(), node("a")); !errdefs.IsUnavailable(err) {
			b.Fatalf("a write without a quorum: %v", err)
		}
		if err := m1.TransferLeadership(b.Context()); !errdefs.IsFailedPrecondition(err) {
			b.Errorf("the hand-over was tried: %v", err)
		}
	})
}

// unread is a transport whose entries, once stuck is set, wait as a large snapshot does that
// nobody reads: for many minutes, or until the connection is closed.
type unread struct {
	raftstore.Transport
	stuck  atomic.Bool
	closed chan struct{}
	close  func()
}

func (u *unread) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if u.stuck.Load() && len(args.Entries) > 0 {
		select {
		case <-u.closed:
		case <-time.After(10 * time.Minute):
		}
		return errors.New("nobody reads")
	}
	return u.Transport.AppendEntries(id, to, args, resp)
}

func (u *unread) Close() error {
	u.close()
	return u.Transport.Close()
}

func TestStopDoesNotWaitForWhoDoesNotRead(t *testing.T) {
	run(t, 2, func(b *bubble) {
		links := make(map[*member]*unread)
		for _, m := range b.members {
			closed := make(chan struct{})
			links[m] = &unread{closed: closed, close: sync.OnceFunc(func() { close(closed) })}
			m.stop()
			m.config.WrapTransport = func(tr raftstore.Transport) raftstore.Transport {
				links[m].Transport = tr
				return links[m]
			}
			m.start()
		}
		heal(b.members)
		l := leader(b, b.members)
		links[l].stuck.Store(true)
		if err := l.Propose(b.Context(), node("a")); !errdefs.IsUnavailable(err) {
			b.Fatalf("a write without a quorum: %v", err)
		}
		began := time.Now()
		l.stop()
		if took := time.Since(began); took > 10*time.Second {
			b.Errorf("the stop took %s", took)
		}
	})
}

// lateLog refuses the entry that gives a third member its vote while late is set.
type lateLog struct {
	raft.LogStore
	late *atomic.Bool
}

func (l lateLog) StoreLogs(logs []*raft.Log) error {
	for _, e := range logs {
		if e.Type != raft.LogConfiguration || !l.late.Load() {
			continue
		}
		if s := raft.DecodeConfiguration(e.Data).Servers; len(s) == 3 && s[2].Suffrage == raft.Voter {
			return errors.New("not yet")
		}
	}
	return l.LogStore.StoreLogs(logs)
}

// TestLeaderIsLostJustAfterItGaveAVote: of the two that remain, only the new voter has the
// whole log, and the other does not know that it is a voter.
func TestLeaderIsLostJustAfterItGaveAVote(t *testing.T) {
	run(t, 2, func(b *bubble) {
		m1, m2 := b.members[0], b.members[1]
		var late atomic.Bool
		late.Store(true)
		m2.stop()
		m2.config.WrapLog = func(l raft.LogStore) raft.LogStore { return lateLog{l, &late} }
		m2.start()
		m3 := &member{t: b, config: raftstore.Config{ID: "m3", Dir: b.TempDir()}}
		m3.start()
		defer m3.stop()
		heal([]*member{m1, m2, m3})
		b.handTo(m1)
		if err := m1.AddVoter(b.Context(), "m3", "m3"); err != nil {
			b.Fatal(err)
		}
		rest := []*member{m2, m3}
		isolate(m1, rest)
		time.Sleep(time.Second) // what was under way is refused
		late.Store(false)
		propose(b, leader(b, rest), node("a"))
	})
}
