package raftstore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/seal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// snapshotEvery5 creates a cluster with a snapshot interval of 5. The cluster keeps 2 older snapshots.
func snapshotEvery5() *raftpb.Change {
	settings := &clusterpb.ClusterSpec{SnapshotInterval: new(uint64(5)), MaxSnapshots: new(uint64(2))}
	return state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest, Spec: settings})
}

// addNodes adds n nodes named prefix0, prefix1 and so on, and returns the snapshot files.
func addNodes(t *testing.T, m *member, prefix string, n int) []string {
	t.Helper()
	for i := range n {
		propose(t, m, node(fmt.Sprint(prefix, i)))
		time.Sleep(time.Millisecond)
	}
	files, err := filepath.Glob(filepath.Join(m.config.Dir, "snapshots", "*", "state.bin"))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// newest returns the file of the most recent snapshot. The snapshots' directories are named TERM-INDEX-TIME.
func newest(files []string) string {
	suffix := func(file string) string { return file[strings.LastIndex(file, "-"):] }
	return slices.MaxFunc(files, func(a, b string) int { return strings.Compare(suffix(a), suffix(b)) })
}

func sealDisk(t *testing.T, m *member) {
	t.Helper()
	m.stop()
	key := seal.NewKey()
	m.config.Keys = seal.NewKeyring(key, nil)
	m.start()
	if err := m.Files.Reseal(); err != nil {
		t.Fatal(err)
	}
	m.config.Keys.Set(key)
}

func TestSnapshotSettings(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, m := b.T, b.members[0]
		propose(t, m, snapshotEvery5())
		if got := addNodes(t, m, "a", 25); len(got) != 3 {
			t.Errorf("snapshots %v, want the newest and 2 more", got)
		}
		propose(t, m, state.PutClusterSpec(m.State().Cluster().GetVersion(), &clusterpb.ClusterSpec{SnapshotInterval: new(uint64(20)), MaxSnapshots: new(uint64(0))}))
		if got := addNodes(t, m, "b", 10); len(got) != 3 {
			t.Errorf("snapshots %v before the new interval has passed", got)
		}
		if got := addNodes(t, m, "c", 12); len(got) != 1 {
			t.Errorf("snapshots %v, want only the newest", got)
		}
	})
}

func TestFallbackToOlderSnapshot(t *testing.T) {
	run(t, 1, func(b *bubble) {
		t, m := b.T, b.members[0]
		sealDisk(t, m)
		propose(t, leader(t, b.members), snapshotEvery5())
		files := addNodes(t, m, "a", 20)
		// Prevent a new snapshot from hiding the damaged one.
		propose(t, m, state.PutClusterSpec(m.State().Cluster().GetVersion(), &clusterpb.ClusterSpec{}))
		if err := os.Truncate(newest(files), 300); err != nil {
			t.Fatal(err)
		}
		if restart(t, m); !has(m, "a0") || !has(m, "a19") {
			t.Error("writes are lost")
		}
		if _, err := raftstore.Recorded(m.Store); err != nil {
			t.Errorf("an expired certificate could not be reissued: %v", err)
		}
		m.config.Keys.Set(seal.NewKey(), m.config.Keys.Current())
		if err := m.Files.Reseal(); err != nil {
			t.Errorf("the keys cannot be changed: %v", err)
		}
	})
}

func TestSnapshotReachesAMemberWithAnotherKey(t *testing.T) {
	run(t, 3, func(b *bubble) {
		t, ms := b.T, b.members
		for _, m := range ms {
			m.config.TrailingLogs = 1
			sealDisk(t, m)
		}
		heal(ms[:2])
		l := leader(t, ms[:2])
		propose(t, l, snapshotEvery5())
		addNodes(t, l, "a", 12)
		heal(ms)
		eventually(t, "m3 caught up", func() bool { return has(ms[2], "a11") })
		ms[2].stop()
		if ms[2].start(); !has(ms[2], "a0") {
			t.Error("m3 does not start from the snapshot")
		}
	})
}
