package volumes

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/standby"
)

// standbyDir contains the standbys that the node keeps.
const standbyDir = ".standby"

// Agent wraps the volume store of a node in a cluster. It also performs the node's part of the volume
// moves that the managers order, and reports their progress along with the node's volumes.
type Agent struct {
	store  *Store
	nodeID string
	dial   func(nodeID, addr string) (*grpc.ClientConn, error)
	log    *slog.Logger
	wake   wait.Signal

	standbys *standby.Keeper
	enter    sync.Once // calls Store.enterCluster

	mu        sync.Mutex
	incoming  map[string]*clusterpb.Volume // volumes moving to this node or failing over from it, by name
	sources   []string                     // volumes that this node sends to a standby
	sending   bool                         // a volume is moving from this node
	transfers map[string]*transfer         // by name; only Run changes it
}

// NewAgent returns the agent of a node. dial connects to another node's control port.
func NewAgent(s *Store, nodeID string, dial func(nodeID, addr string) (*grpc.ClientConn, error), log *slog.Logger) *Agent {
	a := &Agent{store: s, nodeID: nodeID, dial: dial, log: log, wake: wait.NewSignal(), transfers: make(map[string]*transfer)}
	a.standbys = s.newKeeper(standby.Config{NodeID: nodeID, Dial: dial, Log: log})
	s.keeper.Store(a.standbys)
	return a
}

// InCluster sets the ID of the node's cluster, and returns a. The agent then keeps the copies that other clusters have
// left on the disk. It must precede all other calls.
func (a *Agent) InCluster(clusterID string) *Agent {
	a.standbys.ClusterID = clusterID
	return a
}

// Held returns the volumes that the node has and those that it is receiving, sorted by name. It omits the standalone
// volumes that are hidden from the managers; see isPrivate.
func (a *Agent) Held() ([]*clusterpb.NodeVolume, error) {
	list, err := a.store.Held()
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, a.isPrivate)
	a.store.markContainerGroups(list)
	list = append(list, a.standbys.Report()...)
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, t := range a.transfers {
		list = append(list, &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: name}, Transfer: t.report()})
	}
	slices.SortStableFunc(list, func(a, b *clusterpb.NodeVolume) int { return cmp.Compare(a.GetSpec().GetName(), b.GetSpec().GetName()) })
	return list, nil
}

// isPrivate reports whether a standalone volume is hidden from the managers. An anonymous volume is hidden unless the
// managers have a record of it, because reporting it would cost two raft writes per container. A volume is also hidden
// while the managers are removing a volume with the same name, because reporting it would keep that removal pending
// forever.
func (a *Agent) isPrivate(v *clusterpb.NodeVolume) bool {
	name := v.GetSpec().GetName()
	_, anonymous := v.GetSpec().GetLabels()[AnonymousLabel]
	order := a.store.ordered(name)
	return (anonymous && order == nil || order.GetRemoved()) && a.store.named(name).isStandalone()
}

// Changed returns a channel that signals that the result of Held may have changed. It supports a
// single reader.
func (a *Agent) Changed() <-chan struct{} { return a.store.Changed() }

// SetEpoch sets the recovery epoch of the records that later calls of Order pass.
func (a *Agent) SetEpoch(epoch uint64) { a.standbys.SetEpoch(epoch) }

// Rehearse records that the cluster is a rehearsal. It has the original's ID and orders, but did not make its standbys.
func (a *Agent) Rehearse() { a.standbys.Rehearse() }

// Order applies the volume records as Store.Order does. If a volume has moved to another node, this node deletes its
// copy as if a user had removed the volume.
func (a *Agent) Order(list []*clusterpb.Volume) (err error) {
	a.standbys.Order(list) // first, so that no round starts once a failover has
	list = slices.Clone(list)
	incoming := make(map[string]*clusterpb.Volume)
	sending := false
	var sources []string
	for i, v := range list {
		if list[i] = a.ownPart(v); list[i].GetStandby() != nil {
			sources = append(sources, v.GetId())
		}
		switch m := v.GetMove(); {
		case m.GetTarget() == a.nodeID && volume.Transferring(m), m.GetSource() == a.nodeID && movekind.RulesOf(m).Failover && m.GetPhase() == volume.Stopping:
			incoming[v.GetId()] = v
		case m.GetSource() == a.nodeID && volume.Transferring(m):
			sending = true
		case m.GetSource() == a.nodeID && m.GetPhase() == volume.Cleaning:
			list[i] = &clusterpb.Volume{Spec: v.GetSpec(), Removed: true}
			err = errors.Join(err, a.releaseMoved(v))
		}
	}
	if a.hasOrders() {
		a.enter.Do(func() { err = errors.Join(err, a.store.enterCluster(a.standbys.ClusterID, list)) })
	} else if len(list) > 0 { // the first list is from the disk, so the host was a member before
		a.enter.Do(func() { err = errors.Join(err, a.store.enterCluster(a.standbys.ClusterID, nil)) })
	}
	err = errors.Join(err, a.store.Order(list))
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.incoming == nil || a.sending || len(a.incoming)+len(incoming) > 0 {
		a.wake.Notify()
	}
	if a.incoming == nil || !slices.Equal(a.sources, sources) {
		err = errors.Join(err, a.store.dropUnsent())
	}
	a.incoming, a.sending, a.sources = incoming, sending, sources
	return err
}

func (a *Agent) hasOrders() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.incoming != nil
}

// ownPart returns a record with only this node's copies. It has a standby order only if this node is its source.
func (a *Agent) ownPart(v *clusterpb.Volume) *clusterpb.Volume {
	if len(v.GetCopies()) == 0 && v.GetStandby() == nil {
		return v
	}
	own := proto.CloneOf(v)
	own.Copies = slices.DeleteFunc(own.GetCopies(), func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() != a.nodeID })
	if own.GetStandby().GetSource() != a.nodeID {
		own.Standby = nil
	}
	for _, c := range own.GetCopies() {
		c.Removed = c.GetRemoved() || c.GetRedundant() && a.mayDropRedundant(v)
	}
	// A failover must not stop the containers of a third node, whose volume only has the same name.
	if m := own.GetMove(); movekind.RulesOf(m).Failover && m.GetSource() != a.nodeID && m.GetTarget() != a.nodeID {
		m.Failover = false
	}
	return own
}

// mayDropRedundant reports whether the copy that a planned failover has left on this node is no longer needed. It is the
// only second copy until the new standby is complete, which the new source's lease proves. Snapshots would go with it.
func (a *Agent) mayDropRedundant(v *clusterpb.Volume) bool {
	hasNewStandby := lease.Of(v) > 0 && v.GetStandby().GetSource() != a.nodeID
	snapshots, err := readDir(a.store.captureDir(v.GetId(), forSnapshot))
	return hasNewStandby && !volume.Moving(v.GetMove()) && err == nil && len(snapshots) == 0
}

// releaseMoved hands the source's copy of a moved volume over to the cluster, because a removal keeps a standalone copy.
func (a *Agent) releaseMoved(v *clusterpb.Volume) error {
	a.store.mu.Lock()
	defer a.store.mu.Unlock()
	dir := a.store.named(v.GetSpec().GetName())
	// After a restart, the saved order may be older than a new standalone volume with the same name.
	if dir.report().GetCreatedAt().AsTime().After(v.GetUpdatedAt().AsTime()) {
		return nil
	}
	return dir.handOver()
}

// Run receives the volumes that move to this node and refreshes its standbys, until ctx is done.
func (a *Agent) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { a.standbys.Run(ctx) })
	running.Go(func() { a.store.watchSpace(ctx) })
	defer a.stopExcept(nil)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
		}
		a.mu.Lock()
		incoming := a.incoming
		a.mu.Unlock()
		a.stopExcept(incoming)
		if err := errors.Join(a.removeCopiesExcept(incoming), a.store.removeMoveIndexes()); err != nil {
			a.log.WarnContext(ctx, "cannot remove leftovers of a volume move", "err", err)
		}
		a.mu.Lock()
		for name, v := range incoming {
			if a.transfers[name] == nil {
				a.transfers[name] = newTransfer(a, v, incoming)
				a.transfers[name].start(ctx)
			}
		}
		a.mu.Unlock()
	}
}

// stopExcept stops the transfers whose move is over or in another phase, and waits for them.
func (a *Agent) stopExcept(incoming map[string]*clusterpb.Volume) {
	for name, t := range a.transfers {
		if proto.Equal(t.volume.GetMove(), incoming[name].GetMove()) {
			continue
		}
		t.stop()
		a.mu.Lock()
		delete(a.transfers, name)
		a.mu.Unlock()
		a.store.changed.Notify()
	}
}

// removeCopiesExcept removes the data received for moves that are over.
func (a *Agent) removeCopiesExcept(incoming map[string]*clusterpb.Volume) error {
	if err := a.store.swap.Recover(); err != nil { // an unfinished failover needs its data
		return err
	}
	wanted := make(map[string]bool)
	for _, v := range incoming {
		wanted[v.GetMove().GetId()] = true
	}
	moves, err := readDir(filepath.Join(a.store.dir, incomingDir))
	for _, m := range moves {
		if !wanted[m.Name()] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(a.store.dir, incomingDir, m.Name())))
		}
	}
	return err
}
