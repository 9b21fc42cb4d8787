package volume

import (
	"cmp"
	"context"

	"github.com/muster/muster/internal/snapshots"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// RestoreVolumeSnapshot restores a snapshot on its node.
func (s *Server) RestoreVolumeSnapshot(ctx context.Context, r *nodepb.RestoreVolumeSnapshotRequest) (*nodepb.RestoreVolumeSnapshotResponse, error) {
	if err := snapshots.ValidateRestore(r); err != nil {
		return nil, err
	}
	st := s.Store.State()
	n, err := holderOf(st, r.GetVolumes(), r.GetNode())
	if err != nil {
		return nil, err
	}
	var busy error
	for _, name := range snapshots.Targets(r) {
		if err := checkSnapshotTarget(st, name, n, len(r.GetTargets()) == 0); err != nil {
			return nil, err
		}
		busy = cmp.Or(busy, checkIdle(st, name, n, ""))
	}
	if busy != nil {
		return nil, busy
	}
	if err := s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		_, err := node.RestoreVolumeSnapshot(ctx, r)
		return explainOldNode(err)
	}); err != nil {
		return nil, err
	}
	for i, name := range r.GetTargets() {
		if err := s.awaitReport(ctx, n.GetId(), name, volume.On(n, r.GetVolumes()[i]).GetStandalone()); err != nil {
			return nil, err
		}
	}
	return &nodepb.RestoreVolumeSnapshotResponse{}, nil
}

// checkSnapshotTarget rejects a volume that a snapshot on node n must not be restored to.
func checkSnapshotTarget(st *state.State, name string, n *clusterpb.Node, inPlace bool) error {
	v := view(st, name)
	switch {
	case inPlace && volume.Superseded(v.GetVolume(), n.GetId()):
		return precondition(`the copy of volume %s on node %s is superseded: restore to a new volume with --to, or run "muster volume choose" first`, name, lifecycle.NodeName(n))
	case !inPlace && len(v.GetHolders())+len(v.GetVolume().GetCopies()) > 0:
		return precondition("volume %s already exists: choose another name", name)
	}
	return cmp.Or(checkCopyable(v), checkTopology(v.GetVolume(), n))
}
