package volumes

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/volume/replaced"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// withStoppedWriter runs a test on volumes that contain "2", and whose snapshot s contains "1".
func withStoppedWriter(t *testing.T, test func(n *snapshotNode)) {
	t.Helper()
	withSnapshotNode(t, func(n *snapshotNode) {
		n.must(n.create("first"))
		n.Store.Users.ContainerExited(n.writer)
		n.set("2")
		test(n)
	})
}

// kept returns the replaced data of the volume data, oldest first. It checks that no such snapshot is among the others.
func (n *snapshotNode) kept() []*nodepb.VolumeSnapshot {
	n.t.Helper()
	list, err := n.ListVolumeSnapshots(n.t.Context(), &nodepb.ListVolumeSnapshotsRequest{Name: "data"})
	n.must(err)
	if others := list.GetSnapshots(); len(others) != 1 || others[0].GetName() != "s" {
		n.t.Errorf("the other snapshots are %v", others)
	}
	return list.GetReplaced()
}

// expectKept compares the content of the replaced data, oldest first.
func (n *snapshotNode) expectKept(want ...string) {
	n.t.Helper()
	var got []string
	for _, v := range n.kept() {
		got = append(got, read(n.t, n.Store.snapshotDir("data", v.GetId()).data(), "f")+read(n.t, n.Store.snapshotDir("wal", v.GetId()).data(), "f"))
	}
	if !slices.Equal(got, want) {
		n.t.Fatalf("the replaced data is %q, want %q", got, want)
	}
}

func (n *snapshotNode) undo() error {
	v := n.kept()[0]
	_, err := n.RestoreVolumeSnapshot(n.t.Context(), &nodepb.RestoreVolumeSnapshotRequest{Volumes: v.GetGroup(), Snapshot: v.GetName()})
	return err
}

func (n *snapshotNode) startExpiry() (stop func()) {
	ctx, cancel := context.WithCancel(n.t.Context())
	s := n.Store
	s.Kernel = pollingKernel{n}
	go func() { _ = Local{s}.RunAnonymous(ctx, slog.New(slog.DiscardHandler)) }()
	return func() { cancel(); synctest.Wait() }
}

func TestUndoNeedsNoSpaceAndCanBeUndone(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		original := n.Store.named("data").report().GetCreatedAt().AsTime()
		time.Sleep(time.Second)
		n.must(n.restore())
		n.expectKept("22")
		n.set("3")
		n.Store.DiskReserve = 1 << 60
		n.must(n.undo())
		n.expect("22")
		n.expectKept("33")
		if v := n.Store.named("data").report(); !v.GetStandalone() || v.GetCreatedAt().AsTime().Equal(original) {
			t.Errorf("after the undo, the volume is %v, want a new standalone copy", v)
		}
		n.must(n.undo())
		n.expect("33")
		n.expectKept("22")
		n.must(Local{n.Store}.Remove("wal"))
		n.expectNone(".captures/wal")
	})
}

func TestEmptyVolumeIsKeptOnlyWithItsGroup(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		n.must(os.Remove(filepath.Join(n.Store.named("wal").data(), "f")))
		n.must(n.restore())
		n.must(n.undo())
		if !n.Store.named("wal").isEmpty() {
			t.Error("the old data is paired with the restored log")
		}
		n.must(os.Remove(filepath.Join(n.Store.named("data").data(), "f")))
		n.must(n.restore())
		n.expectKept("11")
	})
}

func TestRestoreFailsUnlessTheOldDataIsDurable(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		n.onSync = func() error {
			if records, _ := filepath.Glob(filepath.Join(n.Store.dir, ".new-*", snapshotFile)); len(records) > 0 {
				return unix.EIO
			}
			return nil
		}
		if err := n.restore(); err == nil {
			t.Error("the restore has succeeded")
		}
		n.expect("22")
		n.expectKept()
	})
}

// undoSteps returns the journal of an undo, which has every kind of rename.
func (n *snapshotNode) undoSteps() []swap.Rename {
	s, names, drafts := n.Store, []string{"data", "wal"}, make(map[string]directory)
	var exchanges []swap.Rename
	for _, name := range names {
		next, err := n.draftFromSnapshot(n.t.Context(), name, n.kept()[0].GetId(), name)
		n.must(err)
		drafts[name] = next
		exchanges = append(exchanges, swap.Rename{From: string(next), To: string(s.named(name))})
	}
	old, err := s.prepareReplacement(n.t.Context(), swap.Request{Replace: true}, names)
	n.must(err)
	keep, err := old.renames(drafts)
	n.must(err)
	r, err := s.withUndo(swap.Request{Last: keep}, drafts)
	n.must(err)
	steps := slices.Concat(r.First, exchanges, r.Last)
	for i, step := range steps {
		var st unix.Stat_t
		if n.must(unix.Lstat(step.From, &st)); step.Inode == 0 {
			steps[i].Inode = st.Ino
		}
	}
	return steps
}

func TestUndoSurvivesACrashAfterEachRename(t *testing.T) {
	for done, total := 0, 0; done <= total; done++ {
		withStoppedWriter(t, func(n *snapshotNode) {
			n.must(n.restore())
			n.set("3")
			steps := n.undoSteps()
			total = len(steps)
			journal, err := json.Marshal(steps)
			n.must(err)
			write(t, n.Store.dir, ".renames", string(journal))
			for _, step := range steps[:done] {
				flags := uint(unix.RENAME_NOREPLACE)
				if exists(step.To) {
					flags = unix.RENAME_EXCHANGE
				}
				n.must(swap.Move(step.From, step.To, flags))
			}
			n.Store = New(n.Store.dir)
			Local{n.Store}.Resume(false)
			synctest.Wait()
			n.expect("22")
			n.expectKept("33")
		})
	}
}

func TestReplacedDataExpiresAfterADay(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		stop := n.startExpiry()
		synctest.Wait()
		n.must(n.restore())
		time.Sleep(replaced.Retention - time.Minute)
		n.must(n.restore())
		n.expectKept("22", "11")
		time.Sleep(2 * time.Minute)
		n.expectKept("11")
		stop()
		time.Sleep(replaced.Retention)
		n.Store = New(n.Store.dir)
		defer n.startExpiry()()
		synctest.Wait()
		n.expectNone(".captures/*/*/replaced-*")
		n.expectKept()
	})
}

func TestReplacedDataIsRecognizedWithoutItsRecord(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		n.must(n.restore())
		write(t, string(n.Store.snapshotDir("data", n.kept()[0].GetId())), snapshotFile, "{")
		defer n.startExpiry()()
		time.Sleep(time.Minute)
		n.expectKept("22")
	})
}

func TestReplacedDataYieldsSpaceOnlyIfThatHelps(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		n.must(n.restore())
		time.Sleep(time.Second)
		n.must(n.restore())
		size := 2 * n.kept()[0].GetSizeBytes()
		// leave sets the bytes that are free above the reserve. Each deleted snapshot adds its size.
		leave := func(free int64) {
			count := func() int64 { return int64(len(n.Store.replacedOf([]string{"data"}))) }
			before := count()
			n.Store.anonymous.measure = func(string) (diskspace.Usage, error) {
				return diskspace.Usage{Size: 1 << 30, Available: n.Store.DiskReserve + free + (before-count())*size}, nil
			}
		}
		watch := func(free int64) {
			leave(free)
			defer n.startExpiry()()
			time.Sleep(time.Minute)
		}
		watch(0)
		watch(-3 * size)
		n.expectKept("22", "11")
		watch(-1)
		n.expectKept("22")

		time.Sleep(time.Second)
		leave(size)
		n.must(n.restore())
		n.expectKept("22", "11")
		n.set("4")
		time.Sleep(time.Second)
		leave(size / 2)
		n.must(n.restore())
		n.expectKept("22", "44")
	})
}

func TestReplacedDataYieldsToAStagingCopy(t *testing.T) {
	withStoppedWriter(t, func(n *snapshotNode) {
		if !lacksReflinks(n.Store.dir) {
			t.Skip("a staging copy needs no space on this file system")
		}
		n.must(n.restore())
		size := 2 * n.kept()[0].GetSizeBytes()
		stage := func(free int64) error {
			n.Store.anonymous.measure = func(string) (diskspace.Usage, error) {
				freed := size * int64(1-len(n.Store.replacedOf([]string{"data"})))
				return diskspace.Usage{Size: 1 << 30, Available: n.Store.DiskReserve + free + freed}, nil
			}
			c, err := n.Store.capture(t.Context(), []string{"data"}, forBackup, 0)
			if err == nil {
				c.Release()
			}
			return err
		}
		if err := stage(-2 * size); err == nil {
			t.Error("the staging copy fits on a full disk")
		}
		n.expectKept("22")
		n.must(stage(0))
		n.expectKept()
	})
}
