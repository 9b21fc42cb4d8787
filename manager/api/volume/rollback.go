package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// RestoreVolumeSnapshot restores a snapshot on its node.
func (s *Server) RestoreVolumeSnapshot(ctx context.Context, r *nodepb.RestoreVolumeSnapshotRequest) (*nodepb.RestoreVolumeSnapshotResponse, error) {
	if err := policy.ValidateRestore(r); err != nil {
		return nil, err
	}
	st := s.Store.State()
	n, err := holderOf(st, r.GetVolumes(), r.GetNode())
	if err != nil {
		return nil, err
	}
	if _, repeated := st.Applied(call.RequestID(ctx)); repeated {
		return s.orderRollback(ctx, r, n)
	}
	if err := checkSnapshotTargets(st, r, n); err != nil {
		return nil, err
	}
	var busy error
	haveStandbys := true
	for _, name := range policy.RestoreTargets(r) {
		busy = cmp.Or(busy, checkIdle(st, name, n, ""))
		haveStandbys = haveStandbys && hasClusterStandby(st, name, n)
	}
	switch canRecord := len(r.GetTargets()) == 0 && feature.VolumeRestores.In(st.Cluster()); {
	case canRecord && busy != nil:
		for _, name := range r.GetVolumes() {
			if err := CheckContainers(ctx, st, s.Node, name); err != nil {
				return nil, err
			}
		}
		return s.orderRollback(ctx, r, n)
	case canRecord && haveStandbys:
		return s.orderRollback(ctx, r, n)
	case busy != nil:
		return nil, busy
	}
	undo, err := s.defineRestrictedCopies(ctx, st, r)
	if err != nil {
		return nil, err
	}
	if err := s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		_, err := node.RestoreVolumeSnapshot(ctx, r)
		return explainOldNode(err)
	}); err != nil {
		undo()
		return nil, err
	}
	for i, name := range r.GetTargets() {
		if err := s.awaitReport(ctx, n.GetId(), name, volume.On(n, r.GetVolumes()[i]).GetStandalone()); err != nil {
			return nil, err
		}
	}
	return &nodepb.RestoreVolumeSnapshotResponse{}, nil
}

func hasClusterStandby(st *state.State, name string, n *clusterpb.Node) bool {
	isOnlyCopy := state.SoleVolumeHolder(st, name).GetId() == n.GetId() && !volume.On(n, name).GetStandalone()
	return isOnlyCopy && Named(st, name).GetStandby().GetSource() == n.GetId()
}

// orderRollback records a restore. The leader's restore loop stops and restarts the volumes' tasks, whatever happens to
// this call, and their standbys are refreshed.
func (s *Server) orderRollback(ctx context.Context, r *nodepb.RestoreVolumeSnapshotRequest, n *clusterpb.Node) (*nodepb.RestoreVolumeSnapshotResponse, error) {
	var found []*nodepb.VolumeSnapshot
	for _, name := range r.GetVolumes() {
		v, err := s.findSnapshot(ctx, n, name, r.GetSnapshot())
		if err != nil {
			return nil, err
		}
		found = append(found, v)
	}
	return once.Write[*nodepb.RestoreVolumeSnapshotResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			if err := checkSnapshotTargets(st, r, n); err != nil {
				return nil, err
			}
			var items []*raftpb.PutVolumeRestores_Item
			restoreID := id.New()
			for _, v := range found {
				name := v.GetVolume()
				items = append(items, &raftpb.PutVolumeRestores_Item{Spec: &clusterpb.VolumeSpec{Name: name}, From: Named(st, name).GetRestore(), To: &clusterpb.VolumeRestore{
					Id: restoreID, Phase: volume.RestoreDownloading, NodeId: n.GetId(), BackupId: v.GetId(), CapturedAt: v.GetCreatedAt(),
					FromSnapshot: true, Live: true, Replace: true,
				}})
			}
			return state.PutVolumeRestores(items...), CheckRestarts(st, r.GetVolumes())
		},
		Answer: func(st *state.State, _ string) (*nodepb.RestoreVolumeSnapshotResponse, error) {
			return &nodepb.RestoreVolumeSnapshotResponse{RestoreId: Named(st, r.GetVolumes()[0]).GetRestore().GetId()}, nil
		},
	}.Do(ctx, s.Store)
}

// checkSnapshotTargets rejects the volumes that a snapshot on node n must not be restored to.
func checkSnapshotTargets(st *state.State, r *nodepb.RestoreVolumeSnapshotRequest, n *clusterpb.Node) (err error) {
	inPlace := len(r.GetTargets()) == 0
	if inPlace {
		err = checkCurrent(st, r.GetVolumes(), n)
	}
	for _, name := range policy.RestoreTargets(r) {
		err = cmp.Or(err, checkSnapshotTarget(st, name, n, inPlace))
	}
	return err
}

func checkSnapshotTarget(st *state.State, name string, n *clusterpb.Node, inPlace bool) error {
	v := view(st, name)
	switch {
	case volume.Restoring(v.GetVolume()):
		return errtext.Preconditionf("volume %s is already being restored", name)
	case !inPlace && len(v.GetHolders())+len(v.GetVolume().GetCopies()) > 0:
		return errtext.Preconditionf("volume %s already exists: choose another name", name)
	}
	return cmp.Or(checkCopyable(v), checkTopology(v.GetVolume(), n))
}

// checkCurrent rejects a restore into copies that tasks no longer use. The remedy covers the whole group.
func checkCurrent(st *state.State, names []string, n *clusterpb.Node) error {
	i := slices.IndexFunc(names, func(name string) bool { return volume.Superseded(Named(st, name), n.GetId()) })
	if i < 0 {
		return nil
	}
	node := lifecycle.NodeName(n)
	remedy := fmt.Sprintf(`"muster volume choose --node %s %s"`, node, strings.Join(names, " "))
	if !lifecycle.Active(n) {
		remedy = fmt.Sprintf(`"muster node update --availability active %s" and %s`, node, remedy)
	}
	return errtext.Preconditionf("the copy of volume %s on node %s is superseded: restore to a new volume with --to, or first run %s",
		names[i], node, remedy)
}
