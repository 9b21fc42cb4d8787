package raftstore_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/storetest"
)

// distantTransport simulates TCP on a long link that loses 1% of the packets in each direction.
type distantTransport struct {
	raftstore.Transport
	roundTrip time.Duration
}

// travel waits until a message has crossed the link. Like Linux, it retransmits after a round trip plus 200 ms, and
// doubles that time after each loss.
func (d distantTransport) travel() {
	for timeout := d.roundTrip + 200*time.Millisecond; rand.N(100) == 0; timeout *= 2 {
		time.Sleep(timeout)
	}
	time.Sleep(d.roundTrip / 2)
}

func (d distantTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	d.travel()
	defer d.travel()
	return d.Transport.AppendEntries(id, to, args, resp)
}

func (d distantTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	d.travel()
	defer d.travel()
	return d.Transport.RequestPreVote(id, to, args, resp)
}

func (d distantTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	d.travel()
	defer d.travel()
	return d.Transport.RequestVote(id, to, args, resp)
}

// reconfigure restarts all members with a changed configuration, and returns the leader.
func (b *bubble) reconfigure(edit func(*raftstore.Config)) *member {
	b.Helper()
	for _, m := range b.members {
		m.stop()
		edit(&m.config)
		m.start()
	}
	heal(b.members)
	return leader(b, b.members)
}

// failOver isolates the leader, and returns its successor.
func (b *bubble) failOver(old *member) *member {
	b.Helper()
	isolate(old, b.members)
	return leader(b, slices.DeleteFunc(slices.Clone(b.members), func(m *member) bool { return m == old }))
}

// checkStable fails the test unless the leader keeps its term during two minutes of writes.
func (b *bubble) checkStable(l *member) {
	b.Helper()
	term := raftstore.StatsOf(l.Store).Term
	for i := range 12 {
		time.Sleep(10 * time.Second)
		propose(b, l, node(fmt.Sprintf("n%d-%d", term, i)))
	}
	if got := raftstore.StatsOf(l.Store).Term; got != term {
		b.Errorf("the term went from %d to %d", term, got)
	}
}

func TestDistantMembersKeepTheirLeader(t *testing.T) {
	for multiplier, roundTrip := range map[uint]time.Duration{1: 200 * time.Millisecond, 5: time.Second} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			run(t, 3, func(b *bubble) {
				l := b.reconfigure(func(c *raftstore.Config) {
					c.Multiplier = multiplier
					c.WrapTransport = func(tr raftstore.Transport) raftstore.Transport { return distantTransport{tr, roundTrip} }
				})
				b.checkStable(l)
				if err := l.Removable(b.Context(), l.ID()); err != nil {
					b.Errorf("the followers count as unreachable: %v", err)
				}
				b.checkStable(b.failOver(l)) // now the lease depends on a single follower
			})
		})
	}
}

// TestBusyLeaderKeepsItsTerm delays the responses of both followers for longer than the default timeouts.
func TestBusyLeaderKeepsItsTerm(t *testing.T) {
	for multiplier, keeps := range map[uint]bool{1: false, 5: true} {
		run(t, 3, func(b *bubble) {
			for _, m := range b.members {
				m.config.Multiplier = multiplier
			}
			l, tap := tapLeader(b)
			term := <-l.Leadership()
			tap.delay.Store(int64(3 * time.Second))
			time.Sleep(time.Minute)
			tap.delay.Store(0)
			if kept := term.Err() == nil; kept != keeps {
				b.Errorf("multiplier %d: the leader kept its term: %t, want %t", multiplier, kept, keeps)
			}
			time.Sleep(5 * time.Second)
		})
	}
}

func TestLongLeaseConfirmsNothing(t *testing.T) {
	run(t, 3, func(b *bubble) {
		l := b.reconfigure(func(c *raftstore.Config) { c.Multiplier = 10 })
		isolate(l, b.members)
		written := make(chan error)
		go func() { written <- l.Propose(b.Context(), node("lost")) }()
		if read := l.VerifyLeader(b.Context()); <-written == nil || read == nil {
			b.Error("an isolated leader served a read or a write")
		}
	})
}

// TestMixedTimeouts gives the leader the longest timeouts, and its followers the timeouts of earlier releases.
func TestMixedTimeouts(t *testing.T) {
	run(t, 3, func(b *bubble) {
		b.reconfigure(func(c *raftstore.Config) {
			if c.ID == "m1" {
				c.Multiplier = 10
				return
			}
			c.HeartbeatTimeout = 500 * time.Millisecond
			c.LeaderLease = 250 * time.Millisecond
		})
		b.transferTo(b.members[0])
		b.checkStable(b.members[0])
		b.checkStable(b.failOver(b.members[0]))
	})
}

func TestOnlyVoterDoesNotWaitForALeader(t *testing.T) {
	run(t, 1, func(b *bubble) {
		start := time.Now()
		b.reconfigure(func(c *raftstore.Config) { c.Multiplier = 10 })
		if took := time.Since(start); took > 600*time.Millisecond {
			b.Errorf("the restart took %s", took)
		}
	})
}

func TestBootstrapDoesNotWaitForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		storetest.New(t)
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("the first election took %s", took)
		}
	})
}

// slowDisk is a log and a stable store whose transactions take two syncs each, as in bbolt.
type slowDisk struct {
	raft.LogStore
	raft.StableStore
	sync *atomic.Int64 // a time.Duration
}

func (d slowDisk) commit() { time.Sleep(2 * time.Duration(d.sync.Load())) }

func (d slowDisk) StoreLogs(logs []*raft.Log) error {
	d.commit()
	return d.LogStore.StoreLogs(logs)
}

func (d slowDisk) Set(key, value []byte) error {
	d.commit()
	return d.StableStore.Set(key, value)
}

func (d slowDisk) SetUint64(key []byte, value uint64) error {
	d.commit()
	return d.StableStore.SetUint64(key, value)
}

// slowDown makes the disks of an idle cluster slow, and returns the leader.
func (b *bubble) slowDown(multiplier uint, perSync time.Duration) *member {
	b.Helper()
	for _, m := range b.members {
		m.rpcTimeout = 10 * time.Second // as on a real network
	}
	var delay atomic.Int64
	l := b.reconfigure(func(c *raftstore.Config) {
		c.Multiplier = multiplier
		c.WrapLog = func(s raft.LogStore) raft.LogStore { return slowDisk{LogStore: s, sync: &delay} }
		c.WrapStable = func(s raft.StableStore) raft.StableStore { return slowDisk{StableStore: s, sync: &delay} }
	})
	time.Sleep(time.Second)
	delay.Store(int64(perSync))
	return l
}

func TestMultiplierAllowsSlowerWrites(t *testing.T) {
	run(t, 3, func(b *bubble) { b.checkStable(b.slowDown(5, time.Second)) })
}

func TestElectionOnSlowDisks(t *testing.T) {
	for perSync, limit := range map[time.Duration]time.Duration{150 * time.Millisecond: 15 * time.Second, 500 * time.Millisecond: time.Minute} {
		t.Run(perSync.String(), func(t *testing.T) {
			run(t, 3, func(b *bubble) {
				old := b.slowDown(1, perSync)
				start := time.Now()
				b.failOver(old)
				if took := time.Since(start); took > limit {
					b.Errorf("the election took %s, want at most %s", took, limit)
				}
			})
		})
	}
}

func TestTransferOnSlowDisks(t *testing.T) {
	run(t, 3, func(b *bubble) {
		b.checkStable(b.slowDown(1, 150*time.Millisecond))
		for _, m := range b.members {
			time.Sleep(5 * time.Second)
			b.transferTo(m)
		}
	})
}

func TestRecentElections(t *testing.T) {
	run(t, 3, func(b *bubble) {
		old := b.members[1]
		check := func(after string, want int) {
			if got := raftstore.StatsOf(old.Store).RecentElections; got != want {
				b.Errorf("%d elections after %s, want %d", got, after, want)
			}
		}
		b.transferTo(old)
		check("a transfer", 0)
		b.failOver(old)
		time.Sleep(time.Minute)
		check("a minute without a quorum", 1)
		heal(b.members)
		time.Sleep(11 * time.Minute)
		check("11 quiet minutes", 0)
	})
}
