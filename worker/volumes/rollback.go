package volumes

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/policy"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

// RestoreVolumeSnapshot copies a snapshot of volumes into hidden volumes, syncs them, and installs all of them or none.
func (s Server) RestoreVolumeSnapshot(ctx context.Context, r *nodepb.RestoreVolumeSnapshotRequest) (*nodepb.RestoreVolumeSnapshotResponse, error) {
	if err := policy.ValidateRestore(r); err != nil {
		return nil, err
	}
	targets := policy.RestoreTargets(r)
	for _, name := range targets {
		if len(r.GetTargets()) == 0 && !s.Standalone {
			s.awaitRelease(ctx, name)
		}
	}
	if err := s.ifRestorable(r, func() error { return nil }); err != nil {
		return nil, err
	}
	drafts := make(map[string]directory)
	for i, source := range r.GetVolumes() {
		next, err := s.draftLike(source, targets[i])
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(string(next)) // contains the old content after a replacement
		drafts[targets[i]] = next
		if err := s.Store.copySnapshot(ctx, source, r.GetSnapshot(), next); err != nil {
			return nil, err
		}
		if s.Store.named(source).isStandalone() || s.Standalone && source != targets[i] {
			if err := next.markStandalone(); err != nil {
				return nil, err
			}
		}
	}
	if err := s.Store.Kernel.Sync(s.Store.dir); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return &nodepb.RestoreVolumeSnapshotResponse{}, s.ifRestorable(r, func() error { return s.Store.installAll(drafts) })
}

// draftLike creates the draft of a restore. The managers' definition of a new volume takes precedence.
func (s Server) draftLike(source, target string) (directory, error) {
	want, err := s.Store.named(source).spec()
	if err != nil && exists(s.Store.named(source).specFile()) {
		return "", err
	}
	order := s.Store.ordered(target)
	switch {
	case source == target && want != nil:
	case order != nil:
		want = order.GetSpec()
	default:
		want = policy.CopySpec(cmp.Or(s.Store.ordered(source).GetSpec(), want), target)
	}
	if volume.IsExternal(want) {
		return "", fmt.Errorf("volume %s is not on the node's disk: %w", target, errdefs.ErrFailedPrecondition)
	}
	return s.Store.draft(want, order.GetPolicy())
}

// copySnapshot fills a draft with the content of a snapshot.
func (s *Store) copySnapshot(ctx context.Context, name, ref string, next directory) error {
	return s.readSnapshot(name, ref, func(dir directory) error {
		_, err := s.newMirror(dir, next).Finish(ctx)
		return err
	})
}

// ifRestorable calls f with the store locked, unless a target of a restore may not be written. A stopped container is no
// obstacle, because it mounts the volume again when it starts.
func (s Server) ifRestorable(r *nodepb.RestoreVolumeSnapshotRequest, f func() error) error {
	s.Store.mu.Lock()
	defer s.Store.mu.Unlock()
	if _, err := s.Store.findSnapshots(r.GetVolumes(), r.GetSnapshot()); err != nil {
		return err
	}
	for _, name := range policy.RestoreTargets(r) {
		switch v, running := s.Store.orders[name], s.Store.Users.runningContainers(name); {
		case v.GetRemoved() || volume.Transferring(v.GetMove()) || volume.Restoring(v) && s.Standalone: // a manager has newer records
			return fmt.Errorf("volume %s is being moved, restored or removed: %w", name, errdefs.ErrFailedPrecondition)
		case len(r.GetTargets()) > 0 && exists(string(s.Store.named(name))):
			return fmt.Errorf("the node already has a volume %s: %w", name, errdefs.ErrAlreadyExists)
		case len(running) > 0:
			return s.stopFirst(name, running)
		case claimedByTasks(s.Store)[name]:
			return fmt.Errorf("a task is using volume %s: restore the snapshot on a manager, which restarts the task: %w", name, errdefs.ErrFailedPrecondition)
		}
	}
	return f()
}
