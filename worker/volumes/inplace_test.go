package volumes

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/volume/restic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// uploader is a repository and the stream of a backup. It calls upload with each directory.
type uploader struct {
	restic.Engine
	grpc.ServerStream

	ctx     context.Context
	upload  func(ctx context.Context, dir string) error
	results []*nodepb.RepositoryResult
}

func (u *uploader) Context() context.Context { return u.ctx }

func (u *uploader) Send(r *nodepb.BackUpVolumesResponse) error {
	u.results = append(u.results, r.GetResult())
	return nil
}

func (u *uploader) Backup(ctx context.Context, _ *nodepb.Repository, dir string, b *nodepb.RepositoryBackup, _ restic.Progress) (*nodepb.RepositoryBackup, error) {
	return b, u.upload(ctx, dir)
}

// backUp fails unless each volume gets one backup of the same capture.
func backUp(ctx context.Context, s *Store, upload func(context.Context, string) error, names ...string) error {
	u, r := &uploader{ctx: ctx, upload: upload}, new(nodepb.BackUpVolumesRequest)
	for _, name := range names {
		r.Volumes = append(r.Volumes, &nodepb.BackUpVolumesRequest_Source{Name: name})
	}
	if err := (BackupServer{Store: s, Repositories: u}).BackUpVolumes(r, u); err != nil {
		return err
	}
	if len(u.results) != len(names) || slices.ContainsFunc(u.results, func(r *nodepb.RepositoryResult) bool {
		return r.GetErr() != "" || r.GetBackup().GetCaptureId() != u.results[0].GetBackup().GetCaptureId()
	}) {
		return fmt.Errorf("the results are %v", u.results)
	}
	return nil
}

func discardUpload(context.Context, string) error { return nil }

// roundSink is the stream of a standby round.
type roundSink struct {
	grpc.ServerStream

	ctx context.Context
}

func (r roundSink) Context() context.Context              { return r.ctx }
func (roundSink) Send(*nodepb.FetchStandbyResponse) error { return nil }

func orderStandby(s *Store, standby *clusterpb.VolumeStandby) error {
	return errors.Join(s.Order([]*clusterpb.Volume{{Id: "data", Spec: &clusterpb.VolumeSpec{Name: "data"}, Standby: standby}}), s.dropUnsent())
}

func sendRound(ctx context.Context, s *Store) error {
	r := &nodepb.FetchStandbyRequest{Volumes: []*nodepb.StandbyBase{{Name: "data"}}}
	return StandbyServer{Store: s}.sendRound(r, roundSink{ctx: ctx}, []string{"data"}, 0)
}

func TestWriterInterruptsBackupInPlace(t *testing.T) {
	for name, tt := range map[string]struct {
		exit  time.Duration // from the cancellation to the end of the upload
		start func(n *snapshotNode) error
	}{
		"container": {5 * time.Second, startWriter},
		"hung":      {time.Hour, startWriter},
		"mount": {5 * time.Second, func(n *snapshotNode) error {
			_, err := n.Store.Volume(n.t.Context(), n.writer, 0, named("wal"))
			return err
		}},
		"task": {5 * time.Second, func(n *snapshotNode) error {
			for {
				if reason, err := n.Store.Users.tryTask(&user{id: n.writer, running: true, Volumes: map[string]bool{"wal": true}}); reason == "" {
					return err
				}
				time.Sleep(admitPeriod)
			}
		}},
	} {
		withSnapshotNode(t, func(n *snapshotNode) {
			n.Store.Users.ContainerExited(n.writer)
			var stored string
			done := make(chan error)
			go func() {
				done <- backUp(n.t.Context(), n.Store, func(ctx context.Context, dir string) error {
					if dir == n.Store.named("wal").data() {
						<-ctx.Done()
						time.Sleep(tt.exit)
						return ctx.Err()
					}
					stored += read(n.t, dir, "f")
					return nil
				}, "data", "wal")
			}()
			synctest.Wait()
			n.expectNone(".captures/*")
			n.set("2")
			begin := time.Now()
			n.must(tt.start(n))
			if waited, want := time.Since(begin), min(tt.exit, yieldTimeout); waited < want || waited > want+time.Second {
				n.t.Errorf("%s: the writer waited for %s, want %s", name, waited, want)
			}
			if n.must(<-done); stored != "122" {
				n.t.Errorf("%s: stored %q, want the interrupted group and then a complete one", name, stored)
			}
		})
	}
}

func startWriter(n *snapshotNode) error {
	c := (&usersRig{n.t, n.Store}).user(n.writer, "db", database+writesData)
	return n.Store.Users.AdmitContainer(n.t.Context(), c, false)
}

func TestBackupUsesStagingIfTheHostWrites(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		n.Store.Users.ContainerExited(n.writer)
		n.must(backUp(n.t.Context(), n.Store, func(ctx context.Context, dir string) error {
			if dir != n.Store.named("data").data() {
				return nil
			}
			for before := n.Store.lastChange(ctx, []string{"data"}); n.Store.lastChange(ctx, []string{"data"}) == before; {
				n.set("2") // until the kernel's clock has ticked
			}
			return errors.New("the backup is incomplete")
		}, "data"))
	})
}

func TestLongBackupDoesNotStopTheStandby(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		ctx, s := n.t.Context(), n.Store
		n.must(orderStandby(s, &clusterpb.VolumeStandby{}))
		n.must(backUp(ctx, s, func(_ context.Context, dir string) error {
			n.set("2")
			for _, want := range []time.Duration{stagingTimeout, 0} {
				begin := time.Now()
				if n.must(sendRound(ctx, s)); time.Since(begin) != want || read(n.t, dir, "f") != "1" {
					n.t.Errorf("the round took %s, want %s; the backup's copy has %q", time.Since(begin), want, read(n.t, dir, "f"))
				}
			}
			return nil
		}, "data"))
		n.must(sendRound(ctx, s))
		n.expectNone(".captures/data/standby")

		_, err := BackupServer{Store: s}.TrimBackupStaging(ctx, &nodepb.TrimBackupStagingRequest{})
		if n.must(err); len(s.staged(forBackup)) != 1 {
			n.t.Error("the end of the backups has deleted the standby's staging copy")
		}
		n.must(orderStandby(s, nil))
		n.expectNone(".captures/*")
	})
}

func TestShortWritersCannotInterruptEveryRound(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		ctx, s := n.t.Context(), n.Store
		s.Users.ContainerExited(n.writer)
		n.must(orderStandby(s, &clusterpb.VolumeStandby{}))
		n.onSync = func() error { // a job starts during each round
			s.mu.Lock()
			defer s.mu.Unlock()
			s.cancelReaders("data")
			return nil
		}
		if err := sendRound(ctx, s); !errors.Is(err, errHasWriter) {
			n.t.Errorf("the round in place: %v, want an interruption", err)
		}
		n.must(sendRound(ctx, s))
		n.must(orderStandby(s, nil))
		n.expectNone(".captures/*")
	})
}

// smallDisk is a store on its own file system, with the volume data.
type smallDisk struct {
	*Store

	t      *testing.T
	size   int64
	writer string
}

func newSmallDisk(t *testing.T, fileSystem, size string) *smallDisk {
	t.Helper()
	needs.Root(t, "mounts")
	needs.Programs(t, "mkfs."+fileSystem)
	dir := t.TempDir()
	script := `cd "$0"; truncate -s "$1" image; "mkfs.$2" -q image; mkdir disk; mount -o loop image disk`
	if out, err := exec.Command("sh", "-ec", script, dir, size, fileSystem).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { must(t, unix.Unmount(dir+"/disk", unix.MNT_DETACH)) })
	d := &smallDisk{Store: New(dir + "/disk"), t: t, writer: id.NewStandalone()}
	_, err := Local{d.Store}.Ensure(t.Context(), named("data").GetVolume())
	must(t, err)
	d.Users.byID[d.writer] = &user{id: d.writer, running: true, Volumes: map[string]bool{"data": true}}
	d.size = d.usage().Size
	return d
}

func (d *smallDisk) usage() diskspace.Usage {
	must(d.t, d.Kernel.Sync(d.dir))
	u, err := diskspace.Measure(d.dir)
	must(d.t, err)
	return u
}

func (d *smallDisk) usedPercent() int64 { return 100 - 100*d.usage().Available/d.size }

// grow adds a percentage of the disk to the volume.
func (d *smallDisk) grow(percent int64) {
	f, err := os.CreateTemp(d.named("data").data(), "")
	must(d.t, err)
	_, err = io.CopyN(f, rand.Reader, d.size*percent/100)
	must(d.t, err, f.Close())
}

func (d *smallDisk) warning() error { return d.checkGrowth(d.t.Context(), d.needStaging(), d.usage()) }

func TestStoppedVolumeOfFourFifthsOfTheDiskIsBackedUp(t *testing.T) {
	d := newSmallDisk(t, "ext4", "32M")
	d.grow(80)
	err := backUp(t.Context(), d.Store, discardUpload, "data")
	for _, want := range []string{"XFS", "larger disk", "stop its writers", "dump"} {
		if !errors.Is(err, unix.ENOSPC) || !strings.Contains(err.Error(), want) {
			t.Errorf("with a writer: %v, want %q", err, want)
		}
	}
	d.Users.ContainerExited(d.writer)
	must(t, orderStandby(d.Store, &clusterpb.VolumeStandby{}), backUp(t.Context(), d.Store, discardUpload, "data"), sendRound(t.Context(), d.Store), d.warning())
	if d.Users.byID[d.writer].running = true; d.warning() == nil {
		t.Error("no warning once the writer runs again")
	}
	if got, ok := errors.AsType[*finding.Error](d.warning()); !ok || got.Key != "volume data" {
		t.Errorf("the warning does not identify its volume: %v", got)
	}
}

func TestWarningReportsACertainFailure(t *testing.T) {
	d := newSmallDisk(t, "ext4", "32M")
	d.grow(40)
	must(t, backUp(t.Context(), d.Store, discardUpload, "data"))
	if got, ok := errors.AsType[*finding.Error](d.warning()); !ok || got.Evidence == finding.Imminent {
		t.Errorf("while the copy fits: %+v", got)
	}
	must(t, d.dropStaging("data", forBackup))
	d.grow(16)
	got, ok := errors.AsType[*finding.Error](d.checkGrowth(t.Context(), []string{"data"}, d.usage()))
	if !ok || got.Evidence != finding.Imminent || !strings.Contains(got.Text, "will fail") {
		t.Errorf("at 56%% of the disk: %+v", got)
	}
}

func TestBackupsAndStandbyShareOneStagingCopy(t *testing.T) {
	d := newSmallDisk(t, "ext4", "32M")
	d.grow(35)
	must(t, orderStandby(d.Store, &clusterpb.VolumeStandby{}))
	for range 2 {
		must(t, sendRound(t.Context(), d.Store), backUp(t.Context(), d.Store, discardUpload, "data"))
	}
	if used := d.usedPercent(); used < 70 || used > 74 {
		t.Errorf("a volume of 35%% takes %d%% of the disk", used)
	}
}

func TestWarningPrecedesTheLackOfSpace(t *testing.T) {
	d := newSmallDisk(t, "ext4", "32M")
	var history string
	for range 10 {
		d.grow(5)
		switch warning := d.warning(); {
		case backUp(t.Context(), d.Store, discardUpload, "data") != nil:
			history += "F"
		case warning != nil:
			history += "w"
		default:
			history += "."
		}
	}
	if !strings.HasPrefix(history, ".......w") || !strings.HasSuffix(history, "F") {
		t.Errorf("the backups from 5%% to 50%% of the disk: %s, want a warning (w) at 40%% and then failures (F)", history)
	}
}

func TestReflinksNeedNoWarning(t *testing.T) {
	d := newSmallDisk(t, "xfs", "320M")
	d.DiskReserve = d.usage().Available - d.size/100*5/4
	d.grow(1)
	must(t, backUp(t.Context(), d.Store, discardUpload, "data"), d.warning())
}

// TestBulkCaptureMemoryIsConstant compares all allocations of a backup's capture and a round, which bound their peak.
func TestBulkCaptureMemoryIsConstant(t *testing.T) {
	needs.Bulk(t)
	allocated := func(mebibytes int) uint64 {
		d := newSmallDisk(t, "ext4", "512M")
		must(t, os.WriteFile(filepath.Join(d.named("data").data(), "f"), bytes.Repeat([]byte("12345678"), mebibytes<<17), 0o600))
		must(t, orderStandby(d.Store, &clusterpb.VolumeStandby{}))
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for range 2 {
			must(t, backUp(t.Context(), d.Store, discardUpload, "data"), sendRound(t.Context(), d.Store))
			d.Users.ContainerExited(d.writer)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	small, large := allocated(16), allocated(160)
	t.Logf("allocated %d KiB for 16 MiB, and %d KiB for 160 MiB", small>>10, large>>10)
	if large > small*3/2 {
		t.Error("the memory grows with the data")
	}
}
