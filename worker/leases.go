package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/volume/lease"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/internal/fence"
	"github.com/muster/muster/worker/internal/writable"
	"github.com/muster/muster/worker/volumes"
)

// Fence cuts tasks off from the network at a deadline, even if the daemon is down; ingress.Fence implements it.
type Fence interface {
	Set(taskID string, until time.Time) error
	Remove(taskID string) error
}

// leases connects the holder of the volumes' leases to the worker. See internal/volume/lease/DESIGN.md.
type leases struct {
	*fence.Holder

	w *Worker
	// latest never returns to an older desired state, which a deposed leader may still send.
	latest atomic.Pointer[desiredState]
	// addrs has the control addresses of both nodes of each standby by ID. The desired state omits a node that is down.
	addrs   sync.Map
	session atomic.Pointer[grpc.ClientConnInterface]
	// extended is true once the leader has extended the leases for the daemon's stop.
	extended atomic.Bool
}

func newLeases(w *Worker) *leases {
	l := &leases{w: w}
	l.store(w.desired)
	cfg := fence.Config{
		NodeID: w.cfg.NodeID, Desired: l.desired, HasStrays: l.hasStrays, Changed: w.volumes.fenced.Notify,
		Container: func(name string) string { return volumes.WritingContainer(w.cfg.VolumeUsers, name) },
		Grantors:  []func(context.Context, *clusterpb.Volume) error{l.requestFromLeader, l.requestFromStandby},
		Ledger:    w.cfg.Grants,
	}
	if w.cfg.Fence != nil {
		cfg.Set, cfg.Remove = w.cfg.Fence.Set, w.cfg.Fence.Remove
	}
	l.Holder = fence.New(cfg)
	return l
}

// follow must be called after the volume store has the state's records, and before its tasks are created.
func (l *leases) follow(next *desiredState) {
	old := l.latest.Load()
	order := cmp.Or(cmp.Compare(next.settings.GetEpoch(), old.settings.GetEpoch()), cmp.Compare(next.index, old.index))
	if order >= 0 {
		l.store(next)
		l.Notify()
	}
}

func (l *leases) store(h *desiredState) {
	for _, v := range h.settings.GetVolumes() {
		for _, id := range []string{v.GetStandby().GetSource(), v.GetStandby().GetTarget()} {
			if n := h.peers[id]; n != nil {
				l.addrs.Store(id, n.GetControlAddr())
			}
		}
	}
	l.latest.Store(h)
}

func (l *leases) desired() (*dispatchpb.Settings, func() []fence.Writer) {
	if l.w.cfg.Fence == nil {
		return nil, func() []fence.Writer { return nil }
	}
	h := l.latest.Load()
	return h.settings, func() []fence.Writer { return l.writers(h) }
}

func (l *leases) hasStrays() bool {
	_, strays := l.w.writers.subscribe()
	return strays != ""
}

func (l *leases) writers(h *desiredState) (writers []fence.Writer) {
	for id, snapshot := range l.w.tasks.snapshots() {
		if w := l.writerOf(snapshot.Task); len(w.Volumes) > 0 && !snapshot.Released {
			assigned := h.tasks[id].GetTask()
			needsFence := snapshot.Attached && !hasEndedWithoutProcess(l.w.cfg.Executor, snapshot)
			w.Attached, w.Wanted = needsFence, assigned != nil && lifecycle.Wanted(assigned)
			writers = append(writers, w)
		}
	}
	slices.SortFunc(writers, func(a, b fence.Writer) int { return cmp.Compare(a.ID, b.ID) })
	return writers
}

func (l *leases) writerOf(t *clusterpb.Task) fence.Writer {
	w := fence.Writer{ID: t.GetId(), Name: pod.ShortName(t), Obstacle: lease.Obstacle(t.GetSpec()), Attached: len(t.GetAttachments()) > 0}
	for _, c := range writable.Containers(t, l.w.writers.node) {
		for _, m := range c.GetMounts() {
			if name := m.GetVolume().GetVolume().GetName(); name != "" && !m.GetReadOnly() {
				w.Volumes = append(w.Volumes, name)
			}
		}
	}
	return w
}

// admit implements task.Config.Fence.
func (l *leases) admit(ctx context.Context, t *clusterpb.Task) error {
	w := l.writerOf(t)
	if len(w.Volumes) == 0 {
		return nil
	}
	err := l.Admit(ctx, w)
	// The assignments after a failover end the lease, just before the task's controller receives its stop.
	if assigned := l.w.currentDesired().tasks[w.ID].GetTask(); assigned == nil || assigned.GetDesired() >= lifecycle.Shutdown {
		<-ctx.Done()
		return ctx.Err()
	}
	return err
}

func (l *leases) requestFromLeader(ctx context.Context, v *clusterpb.Volume) error {
	conn := l.session.Load()
	if conn == nil {
		return errors.New("the node has no session")
	}
	_, err := nodepb.NewLeaderLeaseServiceClient(*conn).RenewLeaderLease(ctx, &nodepb.RenewLeaderLeaseRequest{Name: v.GetId()})
	return err
}

// extend implements agent.Config.Disconnected.
func (l *leases) extend(ctx context.Context) {
	leader := nodepb.NewLeaderLeaseServiceClient(*l.session.Load())
	err := l.Extend(ctx, func(ctx context.Context, name string) error {
		_, err := leader.ExtendLease(ctx, &nodepb.ExtendLeaseRequest{Name: name})
		return err
	})
	if err != nil {
		l.w.cfg.Log.WarnContext(ctx, "cannot extend a volume's lease", "err", err)
	}
	l.extended.Store(err == nil)
}

func (l *leases) requestFromStandby(ctx context.Context, v *clusterpb.Volume) error {
	return l.callNode(v.GetStandby().GetTarget(), func(conn *grpc.ClientConn) error {
		_, err := nodepb.NewStandbyLeaseServiceClient(conn).RenewStandbyLease(ctx, &nodepb.RenewStandbyLeaseRequest{Name: v.GetId()})
		return err
	})
}

// callNode uses a new connection, so that no backoff from an earlier partition delays the request.
func (l *leases) callNode(id string, request func(*grpc.ClientConn) error) error {
	stored, _ := l.addrs.Load(id)
	addr, ok := stored.(string)
	if !ok {
		return fmt.Errorf("node %s has no known address", id)
	}
	conn, err := l.w.cfg.DialNode(id, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return request(conn)
}

// VolumeRecord returns the latest record of a volume that the node has received, or nil.
func VolumeRecord(w *Worker, name string) *clusterpb.Volume {
	for _, v := range w.leases.latest.Load().settings.GetVolumes() {
		if v.GetId() == name {
			return v
		}
	}
	return nil
}

// LeaseTrouble returns an error while the fence cuts off the writers of a volume, or cannot be updated.
func LeaseTrouble(w *Worker) error { return w.leases.Trouble() }
