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

// transferTo transfers leadership to m, unless m is already the leader.
func (b *bubble) transferTo(m *member) {
	b.Helper()
	if l := leader(b, b.members); l != m {
		if err := l.TransferLeadership(b.Context(), m.ID()); err != nil {
			b.Fatal(err)
		}
	}
	leader(b, []*member{m})
}

func TestEveryMemberIsNotifiedOfANewLeaderOnce(t *testing.T) {
	run(t, 3, func(b *bubble) {
		notified := func() (n int) {
			time.Sleep(5 * time.Second)
			for _, m := range b.members {
				select {
				case <-m.Elected():
					n++
				default:
				}
			}
			return n
		}
		b.transferTo(b.members[0])
		notified()
		b.transferTo(b.members[1])
		if first, later := notified(), notified(); first != 3 || later != 0 {
			b.Errorf("%d members were notified after the election and %d later, want 3 and 0", first, later)
		}
	})
}

// TestShutdownWhileLeaderCannotCommit checks that a leader can shut down while it waits for its first
// commit. A follower with a full disk still votes and responds to heartbeats, so the leader keeps
// leadership and would wait forever.
func TestShutdownWhileLeaderCannotCommit(t *testing.T) {
	run(t, 2, func(b *bubble) {
		t, ms := b.T, b.members
		var full atomic.Bool
		ms[1].stop() // stop it first; otherwise it would take over and have the longer log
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

		freeSpace := time.AfterFunc(time.Minute, func() { full.Store(false) }) // otherwise a failing test would hang
		defer freeSpace.Stop()
		start := time.Now()
		ms[0].stop()
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("the stop took %s", took)
		}
	})
}

// slowTransferTransport is a transport that delays the response to a leadership transfer.
type slowTransferTransport struct {
	raftstore.Transport
	by time.Duration
}

func (l slowTransferTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	defer time.Sleep(l.by)
	return l.Transport.TimeoutNow(id, to, req, resp)
}

// transferAndBack transfers leadership from m1 to m2 and back. It delays the response of m2 by the
// given duration.
func transferAndBack(b *bubble, latency time.Duration) {
	b.Helper()
	ms := b.members
	ms[0].stop()
	ms[0].config.WrapTransport = func(tr raftstore.Transport) raftstore.Transport { return slowTransferTransport{tr, latency} }
	ms[0].start()
	heal(ms)
	b.transferTo(ms[0])
	b.transferTo(ms[1])
	if err := ms[1].TransferLeadership(b.Context()); err != nil {
		b.Fatal(err)
	}
}

// TestLeadershipRegainedDuringPendingTransfer covers a leadership transfer whose response is still pending.
// Until the response arrives, raft rejects all new entries, even in a later term. Raft does not signal when it
// accepts entries again.
func TestLeadershipRegainedDuringPendingTransfer(t *testing.T) {
	run(t, 2, func(b *bubble) {
		transferAndBack(b, 5*time.Second)
		propose(b, leader(b, b.members[:1]), node("a"))
	})
}

// TestStuckLeadershipTransfer makes a leadership transfer hang. The member must stop with an error, and must accept
// entries again after a restart.
func TestStuckLeadershipTransfer(t *testing.T) {
	run(t, 2, func(b *bubble) {
		m1 := b.members[0]
		transferAndBack(b, 2*time.Minute)
		m1.failure = "leadership transfer has not finished"
		time.Sleep(3 * time.Minute)
		m1.stop()
		m1.failure, m1.config.WrapTransport = "", nil
		m1.start()
		heal(b.members)
		propose(b, leader(b, b.members), node("a"))
	})
}

// TestNoTransferToMemberThatCannotWrite checks that leadership is not transferred to a member that cannot write. That
// member looks up to date, because it has every committed entry. However, it has them all only because the quorum needs
// this member, so commits have stopped.
func TestNoTransferToMemberThatCannotWrite(t *testing.T) {
	run(t, 2, func(b *bubble) {
		m1, m2 := b.members[0], b.members[1]
		var full atomic.Bool
		m2.stop()
		m2.config.WrapLog = func(l raft.LogStore) raft.LogStore { return fullLog{l, &full} }
		m2.start()
		heal(b.members)
		b.transferTo(m1)
		propose(b, m1, node("before"))
		full.Store(true)
		if err := m1.Propose(b.Context(), node("a")); !errdefs.IsUnavailable(err) {
			b.Fatalf("a write without a quorum: %v, want unavailable", err)
		}
		if err := m1.TransferLeadership(b.Context()); !errdefs.IsFailedPrecondition(err) {
			b.Errorf("TransferLeadership = %v, want a failed precondition", err)
		}
	})
}

// blockedTransport is a transport that blocks entries once its stuck flag is set. This simulates a large snapshot that
// the peer never reads. The transport blocks for many minutes or until the connection is closed.
type blockedTransport struct {
	raftstore.Transport
	stuck  atomic.Bool
	closed chan struct{}
	close  func()
}

func (u *blockedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if u.stuck.Load() && len(args.Entries) > 0 {
		select {
		case <-u.closed:
		case <-time.After(10 * time.Minute):
		}
		return errors.New("nobody reads")
	}
	return u.Transport.AppendEntries(id, to, args, resp)
}

func (u *blockedTransport) Close() error {
	u.close()
	return u.Transport.Close()
}

func TestStopDoesNotWaitForBlockedPeer(t *testing.T) {
	run(t, 2, func(b *bubble) {
		links := make(map[*member]*blockedTransport)
		for _, m := range b.members {
			closed := make(chan struct{})
			links[m] = &blockedTransport{closed: closed, close: sync.OnceFunc(func() { close(closed) })}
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
			b.Fatalf("a write without a quorum: %v, want unavailable", err)
		}
		start := time.Now()
		l.stop()
		if took := time.Since(start); took > 10*time.Second {
			b.Errorf("the stop took %s", took)
		}
	})
}

// promotionRejectingLog is a log that can reject the promotion of a third member to voter. It rejects that entry while
// the "late" flag is set.
type promotionRejectingLog struct {
	raft.LogStore
	late *atomic.Bool
}

func (l promotionRejectingLog) StoreLogs(logs []*raft.Log) error {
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

// TestLeaderLostRightAfterPromotingVoter stops the leader right after it promotes a member to voter.
// Of the two remaining members, only the new voter has stored the promotion.
func TestLeaderLostRightAfterPromotingVoter(t *testing.T) {
	run(t, 2, func(b *bubble) {
		m1, m2 := b.members[0], b.members[1]
		var late atomic.Bool
		late.Store(true)
		m2.stop()
		m2.config.WrapLog = func(l raft.LogStore) raft.LogStore { return promotionRejectingLog{l, &late} }
		m2.start()
		m3 := &member{t: b, config: raftstore.Config{ID: "m3", Dir: b.TempDir()}}
		m3.start()
		defer m3.stop()
		heal([]*member{m1, m2, m3})
		b.transferTo(m1)
		if err := m1.AddVoter(b.Context(), "m3", "m3"); err != nil {
			b.Fatal(err)
		}
		rest := []*member{m2, m3}
		isolate(m1, rest)
		time.Sleep(time.Second) // entries in flight are rejected
		late.Store(false)
		propose(b, leader(b, rest), node("a"))
	})
}
