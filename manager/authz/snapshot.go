package authz

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/policy"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/protect"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

func (s *Scope) snapshotRequest(p access.Permission, request proto.Message) error {
	check := func(name string) error { return s.volume(p, name) }
	switch r := request.(type) {
	case *nodepb.ListVolumeSnapshotsRequest:
		if r.GetName() == "" {
			return nil // the response is filtered
		}
		return check(r.GetName())
	case *nodepb.CreateVolumeSnapshotRequest:
		if err := cmp.Or(policy.ValidateVolumes(r.GetVolumes()), checkEach(r.GetVolumes(), check)); err != nil || r.GetOnly() {
			return err
		}
		return checkEach(r.GetVolumes(), func(name string) error { return s.snapshotGroup(name, check) })
	case *nodepb.RemoveVolumeSnapshotRequest:
		return checkEach(r.GetVolumes(), check)
	case *nodepb.RestoreVolumeSnapshotRequest:
		if err := cmp.Or(policy.ValidateRestore(r), checkEach(r.GetVolumes(), check)); err != nil {
			return err
		}
		return checkEach(r.GetTargets(), func(name string) error {
			source := volumeapi.Named(s.st, r.GetVolumes()[slices.Index(r.GetTargets(), name)])
			return s.restoredVolume(policy.CopySpec(source.GetSpec(), name))
		})
	}
	return errUnknownRequest
}

// snapshotGroup checks the volumes that are captured together with a volume. The error does not name them.
func (s *Scope) snapshotGroup(name string, check func(string) error) error {
	for _, n := range state.VolumeHolders(s.st, name) {
		if checkEach(protect.TaskGroups(s.st, n)[name], check) != nil {
			return fmt.Errorf("volume %s shares a writer with a volume that you may not use: omit that volume with --only: %w", name, errdefs.ErrPermissionDenied)
		}
	}
	return nil
}

// restoredVolume checks the destination of a restore, which may not exist yet.
func (s *Scope) restoredVolume(v *clusterpb.VolumeSpec) error {
	if volumeapi.Named(s.st, v.GetName()) == nil {
		return s.newVolume(v)
	}
	return s.volume(access.UseVolume, v.GetName())
}

func filterSnapshots(f filter, r *nodepb.ListVolumeSnapshotsResponse) {
	readable := func(name string) bool { return f.volume(access.ReadVolume, name) == nil }
	visible := func(v *nodepb.VolumeSnapshot) bool {
		keep(&v.Group, readable)
		return readable(v.GetVolume())
	}
	keep(&r.Snapshots, visible)
	keep(&r.Replaced, visible)
}
