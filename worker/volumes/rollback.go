package volumes

import (
	"cmp"
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/replaced"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/swap"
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
	hasSnapshots := func() error { // the removal of a volume deletes them, and must not be undone
		_, err := s.Store.findSnapshots(r.GetVolumes(), r.GetSnapshot())
		return err
	}
	found, err := s.Store.findSnapshots(r.GetVolumes(), r.GetSnapshot())
	if err != nil {
		return nil, err
	}
	request := swap.Request{Replace: len(r.GetTargets()) == 0, Local: s.Standalone}
	if err := s.Store.checkInstall(request, targets...); err != nil {
		return nil, err
	}
	if request.Replace {
		s.Store.makeRoom(targets, replaced.RestoreBytes(found...))
	}
	drafts := make(map[string]directory)
	for i, source := range r.GetVolumes() {
		next, err := s.draftFromSnapshot(ctx, source, r.GetSnapshot(), targets[i])
		if err != nil {
			return nil, err
		}
		defer s.Store.swap.Discard(string(next))
		drafts[targets[i]] = next
	}
	return &nodepb.RestoreVolumeSnapshotResponse{}, s.Store.install(ctx, request, drafts, hasSnapshots)
}

// draftFromSnapshot builds the draft of a restore. The managers' definition of a new volume takes precedence.
func (s Server) draftFromSnapshot(ctx context.Context, source, ref, target string) (directory, error) {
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
	fill := func(next directory) error {
		if source == target {
			return s.Store.fillInPlace(ctx, source, ref, next)
		}
		return s.Store.copySnapshot(ctx, source, ref, next)
	}
	standalone := s.Store.named(source).isStandalone() || s.Standalone && source != target
	return s.Store.draft(want, order.GetPolicy(), fill, markStandaloneIf(standalone), s.Store.sync)
}

// copySnapshot fills a draft with the content of a snapshot.
func (s *Store) copySnapshot(ctx context.Context, name, ref string, next directory) error {
	return s.readSnapshot(name, ref, func(dir directory) error {
		_, err := s.newMirror(dir, next).Finish(ctx)
		return err
	})
}
