package raftstore_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore"
)

// hangingLog is a log on a disk that can hang.
type hangingLog struct {
	raft.LogStore
	disk *hangingDisk
}

type hangingDisk struct {
	mu sync.Mutex
	ok chan struct{} // closed while it works
}

func (d *hangingDisk) hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ok = make(chan struct{})
}

func (d *hangingDisk) thaw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.ok)
}

// wait blocks while the disk hangs.
func (d *hangingDisk) wait() {
	d.mu.Lock()
	ok := d.ok
	d.mu.Unlock()
	<-ok
}

func (l hangingLog) StoreLogs(logs []*raft.Log) error {
	l.disk.wait()
	return l.LogStore.StoreLogs(logs)
}

func (l hangingLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// hangingStable is raft's stable store on a disk that can hang.
type hangingStable struct {
	raft.StableStore
	disk *hangingDisk
}

func (s hangingStable) Set(key, val []byte) error {
	s.disk.wait()
	return s.StableStore.Set(key, val)
}

func (s hangingStable) SetUint64(key []byte, val uint64) error {
	s.disk.wait()
	return s.StableStore.SetUint64(key, val)
}

// onHangingDisk restarts a member on a disk that can be made to hang.
func onHangingDisk(m *member) *hangingDisk {
	d := &hangingDisk{}
	d.hang()
	d.thaw()
	m.stop()
	m.config.WrapLog = func(l raft.LogStore) raft.LogStore { return hangingLog{l, d} }
	m.config.WrapStable = func(s raft.StableStore) raft.StableStore { return hangingStable{s, d} }
	m.start()
	return d
}

// TestLeaderWithHungDisk checks that another member takes over within the time limit, callers get
// an error, no acknowledged write is lost, and the old leader rejoins.
func TestLeaderWithHungDisk(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		disk := onHangingDisk(ms[0])
		heal(ms)
		eventually(t, "m1 back in touch", func() bool { return leader(t, ms).Reachable()["m1"] })
		if l := leader(t, ms); l != ms[0] {
			eventually(t, "m1 leading", func() bool {
				return leader(t, ms).TransferLeadership(t.Context()) == nil && leader(t, ms) == ms[0]
			})
		}
		propose(t, ms[0], node("before"))
		disk.hang()
		start := time.Now()
		err := ms[0].Propose(t.Context(), node("during"))
		if !errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), "has not completed a write") || time.Since(start) > 2*time.Second {
			t.Errorf("after %s a write returned %v", time.Since(start), err)
		}
		if ms[0].IsLeader() {
			t.Error("the member with the hung disk still acts as the leader")
		}
		next := leader(t, ms[1:])
		propose(t, next, node("after"))
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("the next write took %s", took)
		}
		time.Sleep(time.Minute)
		if err := ms[0].Propose(t.Context(), node("late")); !errdefs.IsUnavailable(err) {
			t.Errorf("a write on the disk that hangs: %v", err)
		}
		disk.thaw()
		eventually(t, "m1 to catch up", func() bool { return has(ms[0], "after") && has(ms[0], "before") })
		for i := range 5 {
			propose(t, leader(t, ms), node(fmt.Sprintf("thawed%d", i)))
		}
	})
}

// TestSingleMemberWithHungDisk checks that a single member leads again once its disk recovers.
func TestSingleMemberWithHungDisk(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, ms := b.T, b.members
		disk := onHangingDisk(ms[0])
		if err := ms[0].AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		disk.hang()
		if err := ms[0].Propose(t.Context(), node("during")); !errdefs.IsUnavailable(err) {
			t.Errorf("Propose = %v, want unavailable", err)
		}
		disk.thaw()
		eventually(t, "m1 to become the leader again", ms[0].IsLeader)
		propose(t, ms[0], node("after"))
	})
}

// TestOnlyVoterStaysLeaderDuringSlowWrite checks that the only voter does not step down during a
// slow write, because no other member could take over.
func TestOnlyVoterStaysLeaderDuringSlowWrite(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, m := b.T, b.members[0]
		disk := onHangingDisk(m)
		term := <-m.Leadership()
		disk.hang()
		time.AfterFunc(5*time.Second, func() {
			if err := m.VerifyLeader(term); err != nil {
				t.Errorf("a read during the write: %v", err)
			}
			if raftstore.StatsOf(m.Store).DiskErr == nil {
				t.Error("the slow disk is not reported")
			}
			disk.thaw()
		})
		if err := m.Propose(t.Context(), node("slow")); !errdefs.IsUnavailable(err) {
			t.Errorf("the write returned %v, want an unknown outcome", err)
		}
		time.Sleep(5 * time.Second)
		if term.Err() != nil || !has(m, "slow") {
			t.Errorf("the term's error is %v, and the write is applied: %t", term.Err(), has(m, "slow"))
		}
	})
}

// TestOutcomeUnknown lets a proposal time out. The caller's error must indicate that the write may have been applied.
func TestOutcomeUnknown(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, ms := b.T, b.members
		disk := onHangingDisk(ms[0])
		if err := ms[0].AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		disk.hang()
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := ms[0].Propose(ctx, node("during")); !errdefs.IsUnavailable(err) {
			t.Errorf("Propose with a 100ms timeout = %v, want unavailable", err)
		}
		disk.thaw()
		eventually(t, "the write", func() bool { return has(ms[0], "during") })
	})
}
