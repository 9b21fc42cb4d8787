package raftstore_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
)

// countedLink is a network that counts AppendEntries calls, and can slow down heartbeats.
type countedLink struct {
	heartbeats, others atomic.Int64
	heartbeatDelay     atomic.Int64 // a time.Duration
}

type countedTransport struct {
	raftstore.Transport
	link *countedLink
}

func (c countedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.PrevLogEntry == 0 {
		c.link.heartbeats.Add(1)
		time.Sleep(time.Duration(c.link.heartbeatDelay.Load()))
	} else {
		c.link.others.Add(1)
	}
	return c.Transport.AppendEntries(id, to, args, resp)
}

// quiesce restarts the members on a countedLink, and lets them become idle.
func (b *bubble) quiesce() (l *member, followers []*member, link *countedLink) {
	b.Helper()
	link = new(countedLink)
	l = b.reconfigure(func(c *raftstore.Config) {
		c.WrapTransport = func(tr raftstore.Transport) raftstore.Transport { return countedTransport{tr, link} }
	})
	time.Sleep(time.Second)
	return l, slices.DeleteFunc(slices.Clone(b.members), func(m *member) bool { return m == l }), link
}

func TestIdleLeaderRarelyRepeatsItsCommitIndex(t *testing.T) {
	run(t, 3, func(b *bubble) {
		_, _, link := b.quiesce()
		link.others.Store(0)
		time.Sleep(time.Minute)
		if n := link.others.Load(); n == 0 || n > 24 {
			b.Errorf("%d messages besides heartbeats in a minute, want one per follower every 5 s", n)
		}
	})
}

func TestIdleLeaderSendsFourHeartbeatsASecond(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, _, link := b.quiesce()
		time.Sleep(time.Minute)
		link.heartbeats.Store(0)
		for range 6000 {
			time.Sleep(10 * time.Millisecond)
			if age := time.Since(raftstore.StatsOf(l.Store).LastQuorum); age > 250*time.Millisecond {
				b.Fatalf("the last contact with a quorum was %s ago", age)
			}
		}
		if n := link.heartbeats.Load(); n > 2*60*4*105/100 {
			b.Errorf("%d heartbeats to two followers in a minute", n)
		}
	})
}

func TestQuiescenceDelaysNoRead(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, _, _ := b.quiesce()
		for i := range 100 {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			start := time.Now()
			if err := l.VerifyLeader(b.Context()); err != nil || time.Since(start) > 0 {
				b.Errorf("read %d: got %v after %s", i, err, time.Since(start))
			}
		}
	})
}

func TestQuiescenceDelaysNoWrite(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, followers, _ := b.quiesce()
		for i := range 30 {
			name, start := fmt.Sprint("n", i), time.Now()
			propose(b, l, node(name))
			if took := time.Since(start); took > 0 {
				b.Errorf("write %d took %s", i, took)
			}
			time.Sleep(101 * time.Millisecond)
			if !has(followers[0], name) || !has(followers[1], name) {
				b.Errorf("a follower has not applied write %d within raft's commit timeout", i)
			}
			time.Sleep(time.Duration(i) * 10 * time.Millisecond)
		}
	})
}

func TestQuiescenceDelaysNoOtherOperation(t *testing.T) {
	for name, operation := range map[string]func(ctx context.Context, l, follower *member) error{
		"read":     func(ctx context.Context, l, _ *member) error { return l.VerifyLeader(ctx) },
		"removal":  func(ctx context.Context, l, follower *member) error { return l.RemoveMember(ctx, follower.ID()) },
		"transfer": func(ctx context.Context, l, _ *member) error { return l.TransferLeadership(ctx) },
		"shutdown": func(_ context.Context, l, _ *member) error {
			l.stop()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 3, func(b *bubble) {
				l, followers, _ := b.quiesce()
				start := time.Now()
				err := operation(b.Context(), l, followers[0])
				if took := time.Since(start); err != nil || took >= 250*time.Millisecond {
					b.Errorf("got %v after %s", err, took)
				}
			})
		})
	}
}

func TestDistantMembersDoNotQuiesce(t *testing.T) {
	run(t, 2, func(b *bubble) {
		_, tap := tapLeader(b)
		tap.delay.Store(int64(10 * time.Millisecond))
		tap.sent.Store(0)
		time.Sleep(10 * time.Second)
		if n := tap.sent.Load(); n <= 100 {
			b.Errorf("%d messages in 10 s, want more than the heartbeats", n)
		}
		tap.delay.Store(0)
	})
}

func TestIdleLeaderSurvivesStuckHeartbeats(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, _, link := b.quiesce()
		link.heartbeatDelay.Store(int64(10 * time.Second))
		b.checkStable(l)
	})
}

func TestRestartedMemberOfIdleClusterGetsTheCommitIndex(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l, followers, _ := b.quiesce()
		propose(b, l, node("n"))
		time.Sleep(time.Second)
		isolate(followers[0], b.members)
		followers[0].stop()
		time.Sleep(300 * time.Millisecond)
		followers[0].start()
		heal(b.members)
		time.Sleep(time.Second)
		if !has(followers[0], "n") {
			b.Error("the member has not applied its log")
		}
	})
}

func TestDeposedIdleLeaderStopsItsHeartbeats(t *testing.T) {
	run(t, 4, func(b *bubble) {
		l, followers, link := b.quiesce()
		isolate(followers[0], b.members)
		isolate(followers[1], b.members)
		eventually(b, "the leader to step down", func() bool { return !l.IsLeader() })
		time.Sleep(200 * time.Millisecond)
		link.heartbeats.Store(0)
		time.Sleep(time.Second)
		if n := link.heartbeats.Load(); n > 0 {
			b.Errorf("%d heartbeats without a leader", n)
		}
	})
}
