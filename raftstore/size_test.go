package raftstore_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/integration/needs"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// largeChange returns a 512 KiB change that does not grow the state.
func largeChange(i int) *raftpb.Change {
	return state.ObserveNode(&raftpb.ObserveNode{Id: "n1", RaftAddr: fmt.Sprint(i, strings.Repeat("x", 512<<10))})
}

// TestBulkLogIsBoundedInBytes checks that a few large entries do not fill any member's disk, and that
// compaction loses nothing.
func TestBulkLogIsBoundedInBytes(t *testing.T) {
	needs.Bulk(t)
	run(t, 2, func(b *bubble) {
		t, ms := b.T, b.members
		for _, m := range ms {
			m.stop()
			m.config.LogBytes = 1 << 20
			m.start()
		}
		heal(ms)
		l := leader(t, ms)
		propose(t, l, node("n1"))
		const writes = 100
		for i := range writes {
			propose(t, l, largeChange(i))
		}
		want := storetest.Snapshot(t, l.State())
		for _, m := range ms {
			eventually(t, "copy of the state", func() bool { return bytes.Equal(storetest.Snapshot(t, m.State()), want) })
		}
		for _, m := range ms {
			info, err := os.Stat(filepath.Join(m.config.Dir, "raft.db"))
			if err != nil {
				t.Fatal(err)
			}
			if got := info.Size() >> 20; got > writes/4 {
				t.Errorf("the log of %s takes %d MiB after %d MiB of writes", m.config.ID, got, writes/2)
			}
			m.stop()
			m.start()
		}
		heal(ms)
		for _, m := range ms {
			eventually(t, "state after a restart", func() bool { return bytes.Equal(storetest.Snapshot(t, m.State()), want) })
		}
	})
}

// batches records the size in bytes of the largest batch written to a log.
type batches struct {
	mu   sync.Mutex
	most int
}

func (b *batches) wrap(l raft.LogStore) raft.LogStore { return batchLog{l, b} }

type batchLog struct {
	raft.LogStore
	batches *batches
}

func (l batchLog) StoreLogs(logs []*raft.Log) error {
	sum := 0
	for _, e := range logs {
		sum += len(e.Data)
	}
	l.batches.mu.Lock()
	l.batches.most = max(l.batches.most, sum)
	l.batches.mu.Unlock()
	return l.LogStore.StoreLogs(logs)
}

func (l batchLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// TestCatchUpBatchSizeIsLimited checks the byte limit on catch-up batches. Without
// it, 64 entries could be 96 MiB.
func TestCatchUpBatchSizeIsLimited(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		propose(t, ms[0], node("n1"))
		l := leader(t, ms)
		var behind *member
		for _, m := range ms {
			if m != l {
				behind = m
			}
		}
		var got batches
		behind.stop()
		behind.config.WrapLog = got.wrap
		for i := range 40 {
			propose(t, l, largeChange(i))
		}
		behind.start()
		heal(ms)
		want := storetest.Snapshot(t, l.State())
		eventually(t, "the member that fell behind", func() bool { return bytes.Equal(storetest.Snapshot(t, behind.State()), want) })
		if got.most > 4<<20 || got.most < 1<<20 {
			t.Errorf("the largest write was %.1f MiB, want 1 to 4", float64(got.most)/(1<<20))
		}
	})
}

// TestLargeProposalsAreSplitAcrossWrites checks that concurrent large proposals are split across
// log writes, because a leader steps down if a write takes longer than maxWrite.
func TestLargeProposalsAreSplitAcrossWrites(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, m := b.T, b.members[0]
		propose(t, m, node("n1"))
		var got batches
		d := &hangingDisk{}
		d.hang()
		d.thaw()
		m.stop()
		m.config.WrapLog = func(l raft.LogStore) raft.LogStore { return hangingLog{got.wrap(l), d} }
		m.start()
		if err := m.AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		d.hang()
		var writers sync.WaitGroup
		for i := range 60 {
			writers.Go(func() { propose(t, m, largeChange(i)) })
		}
		time.Sleep(time.Second) // all proposals are queued
		d.thaw()
		writers.Wait()
		if got.most > 8<<20 || got.most < 2<<20 {
			t.Errorf("the largest write was %.1f MiB, want 2 to 8", float64(got.most)/(1<<20))
		}
	})
}

// TestAbandonedProposalIsDropped checks that a queued proposal is dropped if its caller has
// already returned.
func TestAbandonedProposalIsDropped(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, m := b.T, b.members[0]
		propose(t, m, node("n1"))
		d := onHangingDisk(m)
		if err := m.AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		d.hang()
		rejected := make(chan error, 60)
		for i := range 60 {
			go func() { rejected <- m.Propose(t.Context(), largeChange(i)) }()
		}
		start := time.Now()
		for range 60 {
			if err := <-rejected; err == nil || time.Since(start) > 2*time.Second {
				t.Errorf("a proposal to a disk that hangs: %v after %v", err, time.Since(start))
			}
		}
		before := m.State().Index
		d.thaw()
		if err := m.AwaitLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		propose(t, m, node("n2"))
		if n := m.State().Index - before; n > 20 { // 16 were in flight, plus raft's own entries
			t.Errorf("%d entries were applied after their callers gave up, want at most 20", n)
		}
	})
}
