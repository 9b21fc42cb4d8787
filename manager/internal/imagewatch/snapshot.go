package imagewatch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// maxHeldSnapshots is the number of held snapshots at which image updates stop. Any of them may be the last good copy.
const maxHeldSnapshots = 5

// Volumes is the part of the volume API that manages snapshots.
type Volumes interface {
	CreateVolumeSnapshot(context.Context, *nodepb.CreateVolumeSnapshotRequest) (*nodepb.CreateVolumeSnapshotResponse, error)
	ListVolumeSnapshots(context.Context, *nodepb.ListVolumeSnapshotsRequest) (*nodepb.ListVolumeSnapshotsResponse, error)
	RemoveVolumeSnapshot(context.Context, *nodepb.RemoveVolumeSnapshotRequest) (*nodepb.RemoveVolumeSnapshotResponse, error)
	StoreHolds(ctx context.Context, nodeID, name string, snapshots []string) error
}

// snapshot is a capture of volumes on one node, at one instant.
type snapshot struct {
	name, node string
	volumes    []string
}

// Snapshot implements [service.ImageUpdater].
func (w *Watcher) Snapshot(ctx context.Context, svc *clusterpb.Service, name string) error {
	put := &raftpb.PutService{Id: svc.GetId(), Spec: svc.GetSpec()}
	taken, err := w.take(ctx, put, name, release.Volumes(w.cfg.Store.State(), svc.GetSpec()))
	if err != nil {
		w.discard(ctx, taken)
	}
	return err
}

// take captures the volumes of one write, and returns the new snapshots, also after an error.
func (w *Watcher) take(ctx context.Context, put *raftpb.PutService, name string, byNode map[string][]string) (taken []snapshot, _ error) {
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		s := snapshot{name: name, node: node, volumes: byNode[node]}
		err := w.checkHeld(ctx, put, s)
		if err == nil {
			request := &nodepb.CreateVolumeSnapshotRequest{Volumes: s.volumes, Node: node, Snapshot: name, Only: true}
			_, err = w.cfg.Volumes.CreateVolumeSnapshot(call.WithRequestID(ctx, id.New()), request)
		}
		switch {
		case err == nil:
			taken = append(taken, s)
		case !errdefs.IsAlreadyExists(err): // an existing snapshot is from a write in the same second
			return taken, fmt.Errorf("cannot take a snapshot of %s: %w", strings.Join(s.volumes, ", "), err)
		}
	}
	return taken, nil
}

// checkHeld fails for an image update if a volume could not hold another snapshot. A user's own change is not limited,
// because it may be the repair.
func (w *Watcher) checkHeld(ctx context.Context, put *raftpb.PutService, s snapshot) error {
	if !isImageUpdate(put) {
		return nil
	}
	svc, _ := w.cfg.Store.State().Service(put.GetId())
	for _, v := range s.volumes {
		held, _, err := w.snapshotsOf(ctx, svc, s.node, v)
		if err != nil {
			return err
		}
		if len(held) >= maxHeldSnapshots {
			return fmt.Errorf(`%d snapshots from before failed updates are held: remove one, such as with "muster volume snapshot rm --force --node %s %s %s"`,
				len(held), held[0].GetHostname(), v, held[0].GetName())
		}
	}
	return nil
}

// discard removes the snapshots of a write that has not happened.
func (w *Watcher) discard(ctx context.Context, taken []snapshot) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	for _, s := range taken {
		if err := w.remove(ctx, s); err != nil {
			w.cfg.Log.WarnContext(ctx, "cannot remove the snapshot of a failed write", "snapshot", s.name, "node", s.node, "err", err)
		}
	}
}

func (w *Watcher) remove(ctx context.Context, s snapshot) error {
	request := &nodepb.RemoveVolumeSnapshotRequest{Volumes: s.volumes, Node: s.node, Snapshot: s.name}
	_, err := w.cfg.Volumes.RemoveVolumeSnapshot(call.WithRequestID(ctx, id.New()), request)
	return err
}

// storeHolds stores a service's holds with its snapshots. Otherwise an older state would let prune remove them.
func (w *Watcher) storeHolds(ctx context.Context, svc *clusterpb.Service) (err error) {
	for node, volumes := range release.SnapshotVolumes(w.cfg.Store.State(), svc) {
		for _, v := range volumes {
			err = errors.Join(err, w.cfg.Volumes.StoreHolds(ctx, node, v, svc.GetHeldSnapshots()))
		}
	}
	return err
}

// prune removes a service's snapshots that protect nothing, and then the oldest ones that are not held. It runs once a
// change is over, so that a version that never starts displaces no snapshot.
func (w *Watcher) prune(ctx context.Context, serviceID string) error {
	var errs []error
	st := w.cfg.Store.State()
	svc, exists := st.Service(serviceID)
	if !exists {
		return nil
	}
	if release.AwaitsReport(st, svc) {
		return errors.New("a node has not reported whether the reverted version has started")
	}
	for node, volumes := range release.SnapshotVolumes(st, svc) {
		for _, v := range volumes {
			_, others, err := w.snapshotsOf(ctx, svc, node, v)
			errs = append(errs, err)
			for _, s := range surplus(st, svc, others) {
				errs = append(errs, w.remove(ctx, snapshot{name: s.GetId(), node: node, volumes: []string{v}}))
			}
		}
	}
	return errors.Join(errs...)
}

// surplus selects the snapshots to remove from those that are not held, which are ordered oldest first.
func surplus(st *state.State, svc *clusterpb.Service, all []*nodepb.VolumeSnapshot) (unwanted []*nodepb.VolumeSnapshot) {
	var useful []*nodepb.VolumeSnapshot
	for _, s := range all {
		if release.IsUnused(st, svc, s.GetName()) {
			unwanted = append(unwanted, s)
		} else {
			useful = append(useful, s)
		}
	}
	// A leader that was lost before its write has left a snapshot too, so the count alone could remove one that is offered.
	for _, s := range useful[:max(0, len(useful)-release.KeptSnapshots)] {
		if !release.IsKept(svc, s.GetName()) {
			unwanted = append(unwanted, s)
		}
	}
	return unwanted
}

// snapshotsOf returns the snapshots of a volume from a service's changes, oldest first. It omits those of a removed
// service with the same name, because the record of which ones are held was removed with that service.
func (w *Watcher) snapshotsOf(ctx context.Context, svc *clusterpb.Service, node, name string) (held, others []*nodepb.VolumeSnapshot, _ error) {
	list, err := w.cfg.Volumes.ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: name, Node: node})
	for _, s := range list.GetSnapshots() {
		isOlder := s.GetCreatedAt().AsTime().Before(svc.GetCreatedAt().AsTime()) && s.GetName() != svc.GetInitialSnapshot()
		switch {
		case !strings.HasPrefix(s.GetName(), snapshotPrefix(svc.GetSpec())) || isOlder:
		case s.GetHeld():
			held = append(held, s)
		default:
			others = append(others, s)
		}
	}
	return held, others, err
}
