package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/replaced"
	"github.com/muster/muster/internal/volume/restic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// restoreFile returns the path of the file with the ID of the restore that created this copy.
func (v directory) restoreFile() string { return filepath.Join(string(v), "restore") }

func (v directory) isRestoredBy(restoreID string) bool {
	stored, err := os.ReadFile(v.restoreFile())
	return err == nil && string(stored) == restoreID
}

// download is a complete and synced draft that waits for its installation.
type download struct {
	restoreID, backupID string
	dir                 directory
}

// RestoreVolumes implements RepositoryService.
func (s BackupServer) RestoreVolumes(r *nodepb.RestoreVolumesRequest, stream nodepb.RepositoryService_RestoreVolumesServer) error {
	ctx := stream.Context()
	names, err := restoredNames(r)
	if err != nil {
		return err
	}
	unlock, err := s.Store.lock(ctx, names, forRestore)
	if err != nil {
		return err
	}
	defer unlock()
	ready := make(map[string]download)
	defer s.Store.keepDownloads(ready)
	s.Store.makeRoom(names, s.Store.missingBytes(r))
	for i, name := range names {
		if s.Store.named(name).isRestoredBy(r.GetRestoreId()) {
			continue
		}
		// Avoid a download that could not be installed. The managers stop only tasks.
		if err := (swap.Request{}).Check(swap.Target{Name: name, Containers: s.Store.Users.containersOf(name)}); err != nil {
			return err
		}
		d, err := s.download(ctx, r, r.GetVolumes()[i], func(done, total int64) error {
			return stream.Send(&nodepb.RestoreVolumesResponse{Progress: &nodepb.RepositoryProgress{Name: name, DoneBytes: done, TotalBytes: total}})
		})
		if err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
		ready[name] = d
		if r.GetVolumes()[i].GetStandalone() && !r.GetDownloadOnly() { // until then, a task may take the volume over
			if err := d.dir.markStandalone(); err != nil {
				return fmt.Errorf("volume %s: %w", name, err)
			}
		}
	}
	if r.GetDownloadOnly() {
		return nil
	}
	if err := s.Store.installDownloads(ctx, ready, swap.Request{Replace: r.GetReplace(), RestoreID: r.GetRestoreId()}); err != nil {
		return err
	}
	var installed []*clusterpb.NodeVolume
	for _, name := range names {
		installed = append(installed, s.Store.named(name).report())
	}
	return stream.Send(&nodepb.RestoreVolumesResponse{Volumes: installed})
}

// restoredNames validates a request, and returns the names of its volumes.
func restoredNames(r *nodepb.RestoreVolumesRequest) (names []string, err error) {
	if r.GetRestoreId() == "" || len(r.GetVolumes()) == 0 {
		return nil, errtext.Invalidf("a restore needs an ID and at least one volume")
	}
	for _, t := range r.GetVolumes() {
		want := t.GetVolume().GetSpec()
		if err := spec.ValidateVolume(want); err != nil {
			return nil, err
		}
		if slices.Contains(names, want.GetName()) {
			return nil, errtext.Invalidf("volume %s is listed twice", want.GetName())
		}
		names = append(names, want.GetName())
	}
	return names, nil
}

// missingBytes returns the space for the volumes of a request that have been neither downloaded nor installed.
func (s *Store) missingBytes(r *nodepb.RestoreVolumesRequest) (total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range r.GetVolumes() {
		switch name := t.GetVolume().GetSpec().GetName(); {
		case s.downloads[name].restoreID == r.GetRestoreId(), s.named(name).isRestoredBy(r.GetRestoreId()):
		case r.GetFromSnapshot():
			found, _ := s.findSnapshots([]string{name}, t.GetBackupId()) // the download reports the error
			total += replaced.RestoreBytes(found...)
		default:
			total += t.GetDiskBytes()
		}
	}
	return total
}

// download returns a draft with the content of a backup. An existing volume keeps its spec.
func (s BackupServer) download(ctx context.Context, r *nodepb.RestoreVolumesRequest, t *nodepb.RestoreVolumesRequest_Target, progress restic.Progress) (d download, err error) {
	want := t.GetVolume().GetSpec()
	d = download{restoreID: r.GetRestoreId(), backupID: t.GetBackupId()}
	if d.dir = s.Store.takeDownload(want.GetName(), d); d.dir != "" {
		return d, nil
	}
	if stored := s.Store.named(want.GetName()).report(); stored != nil {
		want = stored.GetSpec()
	}
	if volume.IsExternal(want) {
		return d, fmt.Errorf("it is not on the node's disk: %w", errdefs.ErrFailedPrecondition)
	}
	if limit := volume.Limit(want); limit > 0 && t.GetDiskBytes() > limit { // ext4 does not apply a quota to root
		return d, fmt.Errorf("the backup has %s, which exceeds the volume's size limit of %s: %w",
			units.BytesSize(float64(t.GetDiskBytes())), units.BytesSize(float64(limit)), errdefs.ErrFailedPrecondition)
	}
	fill := func(next directory) error {
		if r.GetFromSnapshot() {
			return s.Store.fillInPlace(ctx, want.GetName(), t.GetBackupId(), next)
		}
		return s.fill(ctx, next, t, progress)
	}
	mark := func(next directory) error { return os.WriteFile(next.restoreFile(), []byte(d.restoreID), 0o600) }
	d.dir, err = s.Store.draft(want, t.GetVolume().GetPolicy(), fill, mark, s.Store.sync)
	return d, err
}

// fill replaces a draft's content directory with that of a backup. Nothing else in the backup reaches the volume.
func (s BackupServer) fill(ctx context.Context, next directory, t *nodepb.RestoreVolumesRequest_Target, progress restic.Progress) error {
	if err := s.CheckSpace(t.GetDiskBytes()); err != nil {
		return err
	}
	received := directory(filepath.Join(string(next), "received"))
	err := s.Repositories.Restore(ctx, t.GetRepository(), t.GetBackupId(), string(received), func(done, total int64) error {
		if err := s.CheckSpace(0); err != nil { // the workloads write too
			return err
		}
		return progress(done, total)
	})
	if err != nil {
		return err
	}
	if info, err := os.Lstat(received.data()); err != nil || !info.IsDir() {
		return fmt.Errorf("%.8s is not the backup of a volume: %w", t.GetBackupId(), errdefs.ErrFailedPrecondition)
	}
	if err := os.Remove(next.data()); err != nil {
		return err
	}
	if err := os.Rename(received.data(), next.data()); err != nil {
		return err
	}
	return os.RemoveAll(string(received))
}

// installDownloads installs all downloads and empties the map, or installs none.
func (s *Store) installDownloads(ctx context.Context, ready map[string]download, request swap.Request) error {
	drafts := make(map[string]directory)
	for name, d := range ready {
		Server{Store: s}.awaitRelease(ctx, name)
		drafts[name] = d.dir
	}
	if err := s.install(ctx, request, drafts); err != nil {
		if errors.Is(err, swap.ErrUnfinished) { // the drafts now belong to the journal
			clear(ready)
		}
		return err
	}
	clear(ready)
	for _, old := range drafts {
		_ = s.trash(string(old)) // otherwise the next daemon removes it
	}
	return nil
}

// takeDownload hands a kept download to the caller if it has the wanted IDs. Otherwise it returns "".
func (s *Store) takeDownload(name string, want download) directory {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, ok := s.downloads[name]
	delete(s.downloads, name)
	if ok && (d.restoreID != want.restoreID || d.backupID != want.backupID) {
		_ = s.trash(string(d.dir)) // otherwise the next daemon removes it
		return ""
	}
	return d.dir
}

// keepDownloads stores downloads for the next call of their restore.
func (s *Store) keepDownloads(ready map[string]download) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.downloads, ready)
	_ = s.dropDownloads() // otherwise the next daemon removes them
}

// dropDownloads removes the downloads whose restores are not in progress. The store must be locked.
func (s *Store) dropDownloads() (err error) {
	for name, d := range s.downloads {
		if r := s.orders[name].GetRestore(); r.GetId() != d.restoreID || r.GetPhase() >= clusterpb.VolumeRestore_PHASE_DONE {
			delete(s.downloads, name)
			err = errors.Join(err, s.trash(string(d.dir)))
		}
	}
	return err
}
