package volumes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/replaced"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/volumes/internal/capture"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// snapshotFile is the record of a snapshot. It is next to the content, so that both appear in one rename.
const snapshotFile = "snapshot.json"

// heldFile marks a held snapshot. It is empty, so that it needs no free block.
const heldFile = "held"

func (s *Store) snapshotDir(name, snapshotID string) directory {
	return directory(filepath.Join(s.captureDir(name, forSnapshot), snapshotID))
}

// snapshots returns the snapshots of a volume, oldest first.
func (s *Store) snapshots(name string) (list []*nodepb.VolumeSnapshot, err error) {
	if err := policy.ValidateVolumes([]string{name}); err != nil {
		return nil, err
	}
	dirs, err := readDir(s.captureDir(name, forSnapshot))
	for _, d := range dirs {
		v := new(nodepb.VolumeSnapshot)
		raw, err := os.ReadFile(filepath.Join(string(s.snapshotDir(name, d.Name())), snapshotFile))
		if err != nil || (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(raw, v) != nil {
			v = &nodepb.VolumeSnapshot{Name: d.Name(), Group: []string{name}} // the content is still usable
			if info, err := d.Info(); err == nil && replaced.IsID(d.Name()) { // it must not expire early
				v.CreatedAt = timestamppb.New(info.ModTime())
			}
		}
		v.Id, v.Volume = d.Name(), name
		v.Held = exists(filepath.Join(string(s.snapshotDir(name, d.Name())), heldFile))
		v.Group = slices.DeleteFunc(v.GetGroup(), func(member string) bool { return !exists(string(s.snapshotDir(member, v.GetId()))) })
		list = append(list, v)
	}
	slices.SortStableFunc(list, policy.CompareSnapshots)
	return list, err
}

// findSnapshots returns the snapshot with a name or ID for each of the volumes.
func (s *Store) findSnapshots(names []string, ref string) (found []*nodepb.VolumeSnapshot, err error) {
	for _, name := range names {
		list, err := s.snapshots(name)
		if err != nil {
			return nil, err
		}
		v, err := policy.FindSnapshot(list, name, ref)
		if err != nil {
			return nil, err
		}
		found = append(found, v)
	}
	return found, nil
}

// readSnapshot calls f with the directory of a snapshot. It fails if the snapshot was removed during the call.
func (s *Store) readSnapshot(name, ref string, f func(directory) error) error {
	found, err := s.findSnapshots([]string{name}, ref)
	if err != nil {
		return err
	}
	dir := s.snapshotDir(name, found[0].GetId())
	if err := f(dir); exists(string(dir)) {
		return err
	}
	return fmt.Errorf("snapshot %s of volume %s was removed while it was read: %w", ref, name, errdefs.ErrFailedPrecondition)
}

// captureDrafts captures volumes into new directories, which Release deletes.
func (s *Store) captureDrafts(ctx context.Context, names []string, maxPause time.Duration) (*capture.Capture, error) {
	c := capture.New()
	for _, name := range names {
		c.Copies[name] = s.newMirror(s.named(name), directory(s.swap.DraftPath()))
	}
	c.Release = func() {
		for _, name := range names {
			s.swap.Discard(filepath.Dir(c.Dir(name)))
		}
	}
	if err := s.take(ctx, c, maxPause); err != nil {
		c.Release()
		return nil, err
	}
	return c, nil
}

// createSnapshot captures volumes and keeps the result. It does nothing if the snapshot with that ID exists.
func (s *Store) createSnapshot(ctx context.Context, names []string, snapshotID, snapshot string, maxPause time.Duration) error {
	unlock, err := s.lock(ctx, names, forSnapshot)
	if err != nil {
		return err
	}
	defer unlock()
	for _, name := range names {
		switch found, err := s.findSnapshots([]string{name}, snapshot); {
		case errdefs.IsNotFound(err):
		case err != nil || found[0].GetId() == snapshotID:
			return err
		default:
			return fmt.Errorf("volume %s already has a snapshot %s: %w", name, snapshot, errdefs.ErrAlreadyExists)
		}
	}
	c, err := s.captureDrafts(ctx, names, maxPause)
	if err != nil {
		return err
	}
	defer c.Release()
	var renames []swap.Rename
	for _, name := range names {
		draft := directory(filepath.Dir(c.Dir(name)))
		renames = append(renames, swap.Rename{From: string(draft), To: string(s.snapshotDir(name, snapshotID))})
		if err := s.recordSnapshot(draft, &nodepb.VolumeSnapshot{
			Name: snapshot, Volume: name, Group: names, CreatedAt: timestamppb.New(c.At), Pause: durationpb.New(c.Pause),
			SizeBytes: c.Stats[name].Bytes, Reflink: c.Stats[name].Reflink, Consistency: c.Consistency,
		}); err != nil {
			return err
		}
	}
	if err := s.Kernel.Sync(s.dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(names, func(name string) bool { return !exists(s.named(name).specFile()) }); i >= 0 {
		return fmt.Errorf("volume %s was removed during the snapshot: %w", names[i], errdefs.ErrFailedPrecondition)
	}
	return s.swap.RenameAll(renames)
}

// recordSnapshot prepares a directory for its rename to snapshotDir. The caller syncs the disk.
func (s *Store) recordSnapshot(dir directory, v *nodepb.VolumeSnapshot) error {
	raw, err := protojson.Marshal(v)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(string(dir), snapshotFile), raw, 0o600); err != nil {
		return err
	}
	return os.MkdirAll(s.captureDir(v.GetVolume(), forSnapshot), 0o700)
}

// CreateVolumeSnapshot captures volumes. A retry of a request returns the snapshot of the first attempt.
func (s Server) CreateVolumeSnapshot(ctx context.Context, r *nodepb.CreateVolumeSnapshotRequest) (*nodepb.CreateVolumeSnapshotResponse, error) {
	if err := policy.ValidateSnapshot(r); err != nil {
		return nil, err
	}
	names := slices.Sorted(slices.Values(r.GetVolumes()))
	if !r.GetOnly() {
		names = s.Store.group(names...)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", call.RequestID(ctx), names, r.GetSnapshot()))
	snapshotID := hex.EncodeToString(sum[:])[:id.Length]
	if err := s.Store.createSnapshot(ctx, names, snapshotID, cmp.Or(r.GetSnapshot(), id.Short(snapshotID)), r.GetMaxPause().AsDuration()); err != nil {
		return nil, err
	}
	found, err := s.Store.findSnapshots(names, snapshotID)
	return &nodepb.CreateVolumeSnapshotResponse{Snapshots: found}, err
}

// ListVolumeSnapshots lists the snapshots of one volume or of all volumes.
func (s Server) ListVolumeSnapshots(_ context.Context, r *nodepb.ListVolumeSnapshotsRequest) (*nodepb.ListVolumeSnapshotsResponse, error) {
	names := []string{r.GetName()}
	if r.GetName() == "" {
		names = s.Store.staged(forSnapshot)
	}
	resp := new(nodepb.ListVolumeSnapshotsResponse)
	for _, name := range names {
		list, err := s.Store.snapshots(name)
		if err != nil {
			return nil, err
		}
		for _, v := range list {
			if replaced.IsID(v.GetId()) {
				resp.Replaced = append(resp.Replaced, v)
			} else {
				resp.Snapshots = append(resp.Snapshots, v)
			}
		}
	}
	if r.GetName() == "" {
		return resp, nil
	}
	if len(resp.GetSnapshots())+len(resp.GetReplaced()) == 0 && !exists(s.Store.named(r.GetName()).specFile()) {
		return nil, fmt.Errorf("the node has no volume %s: %w", r.GetName(), errdefs.ErrNotFound)
	}
	resp.SpareBytes = map[string]int64{"": math.MaxInt64}
	if free, margin, ok := s.Store.room(); ok {
		resp.SpareBytes[""] = free - margin
	}
	return resp, nil
}

// HoldVolumeSnapshot marks a snapshot as held, so that the hold outlives the cluster's state.
func (s Server) HoldVolumeSnapshot(_ context.Context, r *nodepb.HoldVolumeSnapshotRequest) (*nodepb.HoldVolumeSnapshotResponse, error) {
	return &nodepb.HoldVolumeSnapshotResponse{}, s.Store.readSnapshot(r.GetName(), r.GetSnapshot(), func(dir directory) error {
		return atomicfile.Write(filepath.Join(string(dir), heldFile), nil)
	})
}

// RemoveVolumeSnapshot deletes a snapshot of volumes. It works on a full disk.
func (s Server) RemoveVolumeSnapshot(_ context.Context, r *nodepb.RemoveVolumeSnapshotRequest) (*nodepb.RemoveVolumeSnapshotResponse, error) {
	if err := policy.ValidateVolumes(r.GetVolumes()); err != nil {
		return nil, err
	}
	s.Store.mu.Lock()
	defer s.Store.mu.Unlock()
	found, err := s.Store.findSnapshots(r.GetVolumes(), r.GetSnapshot())
	if err != nil {
		return nil, err
	}
	if s.Standalone && !r.GetForce() && held.Possible(found[0]) { // otherwise a manager has checked the request
		return nil, held.Refusal("snapshot %s may be held, as the last good data of volume %s: add --force to delete it",
			found[0].GetName(), found[0].GetVolume())
	}
	for _, v := range found {
		if err := s.Store.trash(string(s.Store.snapshotDir(v.GetVolume(), v.GetId()))); err != nil {
			return nil, err
		}
	}
	return &nodepb.RemoveVolumeSnapshotResponse{}, nil
}

// exportSnapshot writes an existing or a temporary snapshot as an archive.
func (s Server) exportSnapshot(ctx context.Context, w io.Writer, r *nodepb.ExportVolumeRequest) error {
	if err := policy.ValidateExport(r); err != nil {
		return err
	}
	if !r.GetSnapshot() {
		return s.Store.readSnapshot(r.GetName(), r.GetFromSnapshot(), func(dir directory) error { return archive.Write(w, dir.data(), time.Time{}) })
	}
	c, err := s.Store.captureDrafts(ctx, []string{r.GetName()}, r.GetMaxPause().AsDuration())
	if err != nil {
		return err
	}
	defer c.Release()
	return archive.Write(w, c.Dir(r.GetName()), time.Time{})
}
