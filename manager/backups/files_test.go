package backups

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestExpired(t *testing.T) {
	name := func(day int, index uint64) string {
		return nameOf("c1", time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC), index)
	}
	latest, draft := name(5, 500), name(2, 20)+".new-123"
	var files []file
	for _, n := range []string{
		name(3, 100), name(1, 10), name(3, 99), name(3, 100), latest, draft,
		name(9, 90), name(9, 91) + ".new-1", // from a clock that was ahead
		name(4, 1<<50), // from a recovered cluster, unknown to this leader
		name(1, 11) + ".keep", "copy-" + name(1, 12), strings.Replace(name(1, 13), "c1", "c2", 1), strings.TrimSuffix(name(1, 14), ".age"),
		"muster-c1-before-upgrade.age", "muster-c1-20260101T000000Z-015.age",
	} {
		files = append(files, file{name: n})
	}
	for keep, want := range map[uint32][]string{
		0: {draft},
		1: {draft, name(1, 10), name(3, 99), name(3, 100)},
		2: {draft, name(1, 10), name(3, 99)},
		4: {draft},
	} {
		if got := expired(files, "c1", latest, keep); !slices.Equal(got, want) {
			t.Errorf("keep %d: deletes %q, want %q", keep, got, want)
		}
	}
}

func TestHangingDirectoryBlocksOneThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			disks directoryQueue
			calls atomic.Int32
		)
		thawed := make(chan struct{})
		hang := func() error {
			calls.Add(1)
			<-thawed
			return nil
		}
		for range 3 {
			if err := disks.run(t.Context(), "/nfs", 0, hang); err == nil || err.Error() != "directory /nfs did not respond within 1m0s" {
				t.Fatalf("got %v", err)
			}
		}
		if err := disks.run(t.Context(), "/other", 0, func() error { return nil }); err != nil || calls.Load() != 1 {
			t.Errorf("another directory: %v, with %d calls hanging", err, calls.Load())
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if disks.run(ended, "/other", 0, hang) == nil {
			t.Error("run succeeded after leadership was lost, want an error")
		}
		time.AfterFunc(time.Second, func() { close(thawed) })
		if err := disks.run(t.Context(), "/nfs", 0, hang); err != nil || calls.Load() != 2 {
			t.Errorf("after the directory recovered: %v, %d calls; want nil and 2", err, calls.Load())
		}
	})
}

func TestFirstBackupAfterARecovery(t *testing.T) {
	const epoch = 1 << 50
	now := storetest.Start().Add(time.Hour)
	st := storetest.State(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Format: format.Newest}),
		state.PutBackupSpec(&clusterpb.BackupSpec{Schedule: "@daily", Destination: "/backups", Keep: 1}))
	givenUp := file{name: nameOf("c1", now, st.Index+100)}
	st, out := st.Apply(epoch, &raftpb.Command{ProposedAt: timestamppb.New(now), Changes: []*raftpb.Change{
		state.SetRecovery(&clusterpb.Recovery{Epoch: epoch, At: timestamppb.New(now)}),
	}})
	if out.Err != nil {
		t.Fatal(out.Err)
	}
	if _, found := currentBackup([]file{givenUp}, st, now); found || retentionCount(st.Cluster()) != 0 {
		t.Errorf("a backup of discarded writes is current: %v; %d files are kept, want all", found, retentionCount(st.Cluster()))
	}
	first := file{name: nameOf("c1", now, epoch)}
	st = storetest.Apply(t, st, state.RecordBackup(st.Cluster().GetBackups().GetVersion(), &clusterpb.BackupAttempt{At: timestamppb.New(now), Name: first.name}))
	if _, found := currentBackup([]file{first}, st, now); !found || retentionCount(st.Cluster()) != 1 {
		t.Errorf("the first backup is current: %v; %d files are kept after it, want 1", found, retentionCount(st.Cluster()))
	}
}
