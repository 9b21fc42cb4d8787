package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// Server implements VolumeDataService for the volumes of a store.
type Server struct {
	nodepb.UnimplementedVolumeDataServiceServer

	Store *Store
	// Standalone is set if the server serves the node's own users. ImportVolume then creates standalone volumes.
	Standalone bool
}

// ExportVolume streams a volume as an archive. Unless the request sets Live or selects a snapshot, it fails if a task
// used the volume at any time during the call.
func (s Server) ExportVolume(r *nodepb.ExportVolumeRequest, stream nodepb.VolumeDataService_ExportVolumeServer) error {
	send := func(data []byte) error { return stream.Send(&nodepb.ExportVolumeResponse{Data: data}) }
	if r.GetSnapshot() || r.GetFromSnapshot() != "" {
		return chunk.Send(send, func(w io.Writer) error { return s.exportSnapshot(stream.Context(), w, r) })
	}
	if !r.GetLive() {
		s.awaitRelease(stream.Context(), r.GetName())
	}
	return chunk.Send(send, func(w io.Writer) error {
		return s.read(r.GetName(), r.GetLive(), func(dir string) error { return archive.Write(w, dir, time.Time{}) })
	})
}

// releaseTimeout is how long a finished task may take to release a volume. releasePeriod is the polling
// interval during that wait.
const (
	releaseTimeout = 30 * time.Second
	releasePeriod  = 100 * time.Millisecond
)

// awaitRelease waits up to releaseTimeout until no task uses a volume. A task's exit is reported to the managers before
// its containers are removed, so a call right after a drain may arrive too early. awaitRelease does not wait if a
// standalone container references the volume.
func (s Server) awaitRelease(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for s.Store.isClaimed(name) && len(s.Store.Containers(name)) == 0 {
		if !wait.Sleep(ctx, releasePeriod) {
			return
		}
	}
}

// timeResolution is the safety margin for a volume move in two passes, where the second pass finds the changed files by
// their timestamps. It exceeds the timestamp resolution of every file system on which such moves are used. A file that
// changes twice within this time may keep its timestamp.
const timeResolution = 2 * time.Second

// FetchVolume streams one pass of a move to its target.
func (s Server) FetchVolume(r *nodepb.FetchVolumeRequest, stream nodepb.VolumeDataService_FetchVolumeServer) error {
	caller, err := call.Node(stream.Context())
	if err != nil {
		return err
	}
	m, first := s.Store.ordered(r.GetName()).GetMove(), r.GetPass() == nodepb.FetchVolumeRequest_PASS_BASE
	if m.GetId() != r.GetMoveId() || m.GetTarget() != caller || !volume.Transferring(m) || !first && m.GetPhase() < volume.Syncing {
		return fmt.Errorf("this node has no matching move of volume %s to the caller: %w", text.Quote(r.GetName()), errdefs.ErrFailedPrecondition)
	}
	if containers := s.Store.Containers(r.GetName()); len(containers) > 0 {
		return swap.InUse(r.GetName(), containers, s.Standalone)
	}
	send := func(data []byte) error { return stream.Send(&nodepb.FetchVolumeResponse{Data: data}) }
	if r.GetChangedBlocks() {
		return s.sendPass(stream.Context(), chunk.Writer(send), r, first)
	}
	var since time.Time
	if r.GetPass() != nodepb.FetchVolumeRequest_PASS_FULL && stampsMappedWrites(s.Store.dir) {
		// Double the margin, because the start time comes from the leader's clock, which may differ from this node's.
		since = m.GetStartedAt().AsTime().Add(-2 * timeResolution)
	}
	return chunk.Send(send, func(w io.Writer) error {
		return s.read(r.GetName(), first, func(dir string) error {
			if first {
				return s.writeBase(w, dir, since)
			}
			return archive.Write(w, dir, since)
		})
	})
}

func (s Server) writeBase(w io.Writer, dir string, since time.Time) error {
	if latest := time.Now().Add(-timeResolution); since.After(latest) {
		since = latest
	}
	// Sync first, so that all pages are clean. A write through mmap(2) changes a file's timestamp only if the page was
	// clean.
	if err := s.Store.Kernel.Sync(dir); err != nil {
		return err
	}
	return archive.WriteBase(w, dir, since)
}

// read calls f with a volume's content directory. It fails if the volume was removed or replaced during
// the call. If live is false, it also fails if a task used the volume.
func (s Server) read(name string, live bool, f func(dir string) error) error {
	if err := spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}); err != nil {
		return err
	}
	v := s.Store.named(name)
	stat := func() (fs.FileInfo, error) {
		s.Store.mu.Lock()
		defer s.Store.mu.Unlock()
		if err := s.check(name, live); err != nil {
			return nil, err
		}
		return os.Stat(string(v))
	}
	before, err := stat()
	if err != nil {
		return err
	}
	if err := f(v.data()); err != nil {
		return err
	}
	after, err := stat()
	if err == nil && (!os.SameFile(before, after) || !live && !before.ModTime().Equal(after.ModTime())) {
		return fmt.Errorf("volume %s was used or replaced while it was read: %w", name, errdefs.ErrFailedPrecondition)
	}
	return err
}

// check rejects a volume that is not on the node's disk. If live is false, it also rejects a volume that a
// task is using. The store must be locked.
func (s Server) check(name string, live bool) error {
	if err := s.Store.swap.Recover(); err != nil {
		return err
	}
	switch stored, err := s.Store.named(name).spec(); {
	case !live && s.Store.isClaimed(name):
		if containers := s.Store.Containers(name); len(containers) > 0 {
			return swap.InUse(name, containers, s.Standalone)
		}
		return fmt.Errorf("a task is using volume %s: %w", name, errdefs.ErrFailedPrecondition)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the node has no volume %s: %w", name, errdefs.ErrNotFound)
	case volume.IsExternal(stored):
		return fmt.Errorf("volume %s is not on the node's disk: %w", name, errdefs.ErrFailedPrecondition)
	default:
		return err
	}
}

// ImportVolume creates a hidden volume from an archive, syncs it to disk, and then atomically
// renames it into place.
func (s Server) ImportVolume(stream nodepb.VolumeDataService_ImportVolumeServer) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	want := r.GetVolume().GetSpec()
	if err := spec.ValidateVolume(want); err != nil {
		return err
	}
	old, standalone := s.Store.named(want.GetName()), s.Standalone
	if stored, err := old.spec(); err == nil {
		stored.Name, want = want.GetName(), stored
		standalone = standalone && old.isStandalone()
	}
	s.awaitRelease(stream.Context(), want.GetName())
	extract := func(next directory) error {
		return archive.Extract(stream.Context(), chunk.Receive(stream.Recv), next.data(), "")
	}
	next, err := s.Store.draft(want, r.GetVolume().GetPolicy(), extract, markStandaloneIf(standalone), s.Store.sync)
	if err != nil {
		return err
	}
	defer s.Store.swap.Discard(string(next))
	request := swap.Request{Replace: r.GetReplace(), Local: s.Standalone}
	if err := s.Store.install(stream.Context(), request, map[string]directory{want.GetName(): next}); err != nil {
		return err
	}
	return stream.SendAndClose(&nodepb.ImportVolumeResponse{})
}

// GetLastWrite returns the latest modification time in a volume. A mount changes none.
func (s Server) GetLastWrite(ctx context.Context, r *nodepb.GetLastWriteRequest) (*nodepb.GetLastWriteResponse, error) {
	if err := cmp.Or(policy.ValidateVolumes([]string{r.GetName()}), s.check(r.GetName(), true)); err != nil {
		return nil, err
	}
	resp, root := &nodepb.GetLastWriteResponse{Empty: true}, s.Store.named(r.GetName()).data()
	err := filepath.Walk(root, func(path string, info fs.FileInfo, _ error) error {
		counts := info != nil && path != root && !info.ModTime().After(time.Now())
		if counts && info.ModTime().After(resp.GetAt().AsTime()) {
			resp.At = timestamppb.New(info.ModTime())
		}
		if info != nil && info.Mode().IsRegular() {
			resp.Empty = false
		}
		return ctx.Err()
	})
	return resp, err
}
