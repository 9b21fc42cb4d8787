package volumes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// snapshotNode has the volumes data and wal, which one container writes to. It is its store's kernel and freezer.
type snapshotNode struct {
	Server
	Kernel

	t        *testing.T
	writer   string
	onFreeze func() error
	onSync   func() error
}

func (n *snapshotNode) Sync(string) error { return n.onSync() }

func (n *snapshotNode) Freeze(ctx context.Context, ids []string, _ time.Duration, _, frozen func(context.Context) error) (time.Duration, error) {
	if !slices.Equal(ids, []string{n.writer}) {
		n.t.Errorf("froze %v", ids)
	}
	if err := n.onFreeze(); err != nil {
		return 0, err
	}
	return time.Second, frozen(ctx)
}

func withSnapshotNode(t *testing.T, test func(n *snapshotNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s, pass := New(t.TempDir()), func() error { return nil }
		n := &snapshotNode{Server: Server{Store: s, Standalone: true}, t: t, writer: id.NewStandalone(), onFreeze: pass, onSync: pass}
		s.Kernel, s.Freezer, s.DiskReserve = n, n, 1
		for _, name := range []string{"data", "wal", "config"} {
			_, err := Local{s}.Ensure(t.Context(), named(name).GetVolume())
			n.must(err)
		}
		s.Users.byID[n.writer] = &user{id: n.writer, Name: "db", running: true, Volumes: map[string]bool{"data": true, "wal": true, "config": false}}
		s.Users.byID["reader"] = &user{id: "reader", running: true, Volumes: map[string]bool{"data": false, "config": true}}
		n.set("1")
		test(n)
		synctest.Wait()
		n.expectNone(".[ngr]*")
	})
}

func (n *snapshotNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *snapshotNode) set(content string) {
	write(n.t, n.Store.named("data").data(), "f", content)
	write(n.t, n.Store.named("wal").data(), "f", content)
}

func (n *snapshotNode) expect(want string) {
	n.t.Helper()
	if got := read(n.t, n.Store.named("data").data(), "f") + read(n.t, n.Store.named("wal").data(), "f"); got != want {
		n.t.Errorf("the volumes have %q, want %q", got, want)
	}
}

func (n *snapshotNode) expectNone(pattern string) {
	n.t.Helper()
	if left, _ := filepath.Glob(filepath.Join(n.Store.dir, pattern)); len(left) > 0 {
		n.t.Errorf("found %v", left)
	}
}

func (n *snapshotNode) create(request string) error {
	ctx := metadata.NewIncomingContext(n.t.Context(), metadata.Pairs(call.RequestIDKey, request))
	_, err := n.CreateVolumeSnapshot(ctx, &nodepb.CreateVolumeSnapshotRequest{Volumes: []string{"data"}, Snapshot: "s"})
	return err
}

func (n *snapshotNode) restore() error {
	_, err := n.RestoreVolumeSnapshot(n.t.Context(), &nodepb.RestoreVolumeSnapshotRequest{Volumes: []string{"data", "wal"}, Snapshot: "s"})
	return err
}

func TestLocalVolumeReportsTheGroupOfItsWriters(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		for name, want := range map[string][]string{"data": {"data", "wal"}, "config": {"config"}} {
			if v, err := (Local{n.Store}).Get(name); !slices.Equal(v.GetGroup(), want) {
				t.Errorf("the group of %s is %v (%v), want %v", name, v.GetGroup(), err, want)
			}
		}
	})
}

func TestSnapshotHasTheGroupAsItWasFrozen(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		n.onFreeze = func() error {
			n.set("2")
			refused, err := n.Store.Users.tryContainer(&user{id: id.NewStandalone(), Volumes: map[string]bool{"wal": true}}, false)
			if reason, _ := n.Store.Users.tryTask(&user{id: "task", Volumes: map[string]bool{"wal": true}}); reason == "" || refused.reason == "" {
				t.Error("a writer started during the freeze")
			}
			return err
		}
		n.must(n.create("first"))
		n.expectNone(".captures/config")
		n.set("3")
		n.must(n.create("first")) // a retry
		if err := n.create("second"); !errdefs.IsAlreadyExists(err) {
			t.Errorf("with the same name: %v", err)
		}
		n.Store.Users.ContainerExited(n.writer)
		n.onSync = func() error { n.Store.Users.byID[n.writer].running = true; return nil }
		if err := n.restore(); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("with a container that started during the copy: %v", err)
		}
		n.expect("33")
		n.Store.Users.ContainerExited(n.writer)
		n.onSync = func() error { return nil }
		for range 2 {
			n.must(n.restore())
			n.expect("22")
			n.set("4")
		}
		n.must(Local{n.Store}.Remove("wal"))
		n.expectNone(".captures/wal")
	})
}

func TestFailedSnapshotLeavesNothing(t *testing.T) {
	for name, stage := range map[string]func(*snapshotNode){
		"pause too long": func(n *snapshotNode) { n.onFreeze = func() error { return context.DeadlineExceeded } },
		"sync fails":     func(n *snapshotNode) { n.onSync = func() error { return unix.EIO } },
		"no space":       func(n *snapshotNode) { n.Store.DiskReserve = 1 << 60 },
		"volume removed": func(n *snapshotNode) { n.onSync = func() error { return Local{n.Store}.Remove("wal") } },
	} {
		withSnapshotNode(t, func(n *snapshotNode) {
			stage(n)
			if err := n.create("first"); err == nil || len(n.Store.locked) > 0 {
				t.Errorf("%s: %v, with locks %v", name, err, n.Store.locked)
			}
			n.expectNone(".captures/*/*/*")
		})
	}
}

func TestStagingCopyIsStableUntilReleased(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		c, err := n.Store.capture(n.t.Context(), []string{"data"}, forBackup, 0)
		n.must(err)
		n.set("2")
		ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
		defer cancel()
		if _, err := n.Store.capture(ctx, []string{"wal", "data"}, forBackup, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second capture: %v", err)
		}
		n.must(Local{n.Store}.Remove("data"))
		if got := read(n.t, c.Dir("data"), "f"); got != "1" {
			t.Errorf("the copy has %q", got)
		}
		c.Release()
		n.expectNone(".captures/*")
	})
}

// TestDamagedJournalBlocksVolumes starts a daemon after a crash between the renames of a group.
func TestDamagedJournalBlocksVolumes(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		n.must(n.create("first"))
		n.Store.Users.ContainerExited(n.writer)
		draft, err := n.Store.draft(named("wal").GetVolume(), nil)
		n.must(err)
		write(n.t, n.Store.dir, ".renames", `[{"from":`)
		n.Store = New(n.Store.dir)
		n.Store.Kernel, n.Store.DiskReserve = n, 1
		Local{n.Store}.Resume(false)
		synctest.Wait()
		_, errMount := n.Store.Volume(n.t.Context(), "task", 0, named("data"))
		_, errCapture := n.CreateVolumeSnapshot(n.t.Context(), &nodepb.CreateVolumeSnapshotRequest{Volumes: []string{"data"}})
		for _, err := range []error{errMount, errCapture, n.restore(), Local{n.Store}.Damage(n.t.Context())} {
			if !strings.Contains(fmt.Sprint(err), "delete that file, and repeat the restore") {
				t.Errorf("with a damaged journal: %v", err)
			}
		}
		if !exists(string(draft)) {
			t.Error("the other half of the group was deleted")
		}
		n.must(os.Remove(filepath.Join(n.Store.dir, ".renames")))
		n.must(n.restore())
		acquireVolume(n.t, n.Store, "task", 0, named("data"))
		n.Store.sweep()
	})
}

func TestMoveKeepsEmptyVolumeWithSnapshots(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		n.must(n.create("first"))
		n.Store.Users.remove(n.writer)
		n.Store.Users.remove("reader")
		n.must(os.Remove(filepath.Join(n.Store.named("data").data(), "f")))
		n.must(n.Store.discardEmpty("data"))
		n.must(n.restore())
		n.expect("11")
	})
}

func TestRestoreDoesNotUndoARemoval(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		n.must(n.create("first"))
		n.Store.Users.ContainerExited(n.writer)
		n.onSync = sync.OnceValue(func() error { return Local{n.Store}.Remove("data") }) // its snapshot has been copied
		if err := n.restore(); !errdefs.IsNotFound(err) {
			t.Errorf("restore: %v", err)
		}
		n.expectNone("data")
	})
}

func TestNodeRemovesASnapshotOfAnImageUpdateOnlyByForce(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		r := &nodepb.RemoveVolumeSnapshotRequest{Volumes: []string{"data", "wal"}, Snapshot: "image-update.db.1"}
		_, err := n.CreateVolumeSnapshot(n.t.Context(), &nodepb.CreateVolumeSnapshotRequest{Volumes: r.GetVolumes(), Snapshot: r.GetSnapshot()})
		n.must(err)
		if _, err := n.RemoveVolumeSnapshot(n.t.Context(), r); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("without force: %v", err)
		}
		r.Force = true
		_, err = n.RemoveVolumeSnapshot(n.t.Context(), r)
		n.must(err)
		n.expectNone(".captures/*/*/*")
	})
}
