package raftstore_test

import (
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// TestDiskIsFullWhileTheLogIsReplaced fills the disk of a former leader just as its unreplicated
// entries are overwritten. The member catches up once space is free, and also after a restart.
func TestDiskIsFullWhileTheLogIsReplaced(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		m1 := ms[0]
		var full, rejected atomic.Bool
		m1.stop()
		m1.config.WrapLog = func(l raft.LogStore) raft.LogStore {
			return refusingLog{fullLog{l, &full}, &rejected}
		}
		m1.start()
		heal(ms)
		eventually(t, "m1 back in touch", func() bool { return leader(t, ms).Reachable()["m1"] })
		eventually(t, "m1 leading", func() bool {
			l := leader(t, ms)
			return l == m1 || l.TransferLeadership(t.Context()) == nil && leader(t, ms) == m1
		})
		propose(t, m1, node("before"))
		isolate(m1, ms[1:])
		if err := m1.Propose(t.Context(), node("alone")); err == nil {
			t.Error("a write succeeded without a quorum")
		}
		propose(t, leader(t, ms[1:]), node("during"))
		full.Store(true)
		heal(ms)
		eventually(t, "a failed write on m1", rejected.Load)
		full.Store(false)
		propose(t, leader(t, ms), node("after"))
		eventually(t, "m1 to follow", func() bool { return has(m1, "after") && has(m1, "during") && !has(m1, "alone") })
		m1.stop()
		m1.start()
		heal(ms)
		propose(t, leader(t, ms), node("late"))
		eventually(t, "m1 to follow after a restart", func() bool { return has(m1, "after") && has(m1, "late") })
	})
}

// refusingLog records that a range was deleted while the disk was too full to write its
// replacement.
type refusingLog struct {
	fullLog
	rejected *atomic.Bool
}

func (l refusingLog) DeleteRange(from, to uint64) error {
	l.rejected.Store(l.full.Load())
	return l.fullLog.DeleteRange(from, to)
}
