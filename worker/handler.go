package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/dispatcher/agent"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// handler adapts the worker to its session with a manager.
type handler Worker

var _ agent.Handler = (*handler)(nil)

// Register implements agent.Handler.
func (h *handler) Register(ctx context.Context) (*dispatchpb.Register, error) {
	desc, err := h.describer.atRegistration(ctx)
	if err != nil {
		return nil, err
	}
	volumes, err := h.volumes.list()
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	epoch, _ := (*Worker)(h).recovery()
	desired := (*Worker)(h).currentDesired()
	reg := &dispatchpb.Register{
		Description: desc, Instance: h.instance, Epoch: epoch,
		MeshDigest: desired.meshDigest, TaskHashes: desired.taskHashes(h.tasks.snapshots()), AcceptsPatches: true,
	}
	if !h.inventory.provisional.Load() {
		reg.Images, reg.Volumes = h.images.atRegistration(ctx), volumes
		h.inventory.sent.Store(true)
	}
	(*Worker)(h).holdAttempts(ctx, desired)
	return reg, nil
}

// Unregistered is called by the agent when a registration has failed or its session has ended.
func (h *handler) Unregistered() { (*Worker)(h).releaseAttempts() }

// newInstance returns an ID for one run of the daemon.
func newInstance() string { return id.New() }

// Connected implements agent.Handler.
func (h *handler) Connected(ctx context.Context, conn grpc.ClientConnInterface) {
	h.assigned.Store(false) // first, for hasLeader
	h.mu.Lock()
	h.acked, h.applied, h.rejection, h.sessionEnded = 0, 0, nil, ctx.Done()
	h.disconnectedAt = time.Time{}
	h.mu.Unlock()
	context.AfterFunc(ctx, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.sessionEnded == ctx.Done() { // the next session has not started yet
			h.disconnectedAt = time.Now()
			h.mesh.due.Notify()
			time.AfterFunc(electionGrace, h.mesh.due.Notify)
		}
	})
	h.leases.session.Store(&conn)
	h.session.set()
	if h.inventory.sent.Load() {
		h.inventory.open.set()
	}
	h.reports.Resend()
	h.logs.connected(ctx, conn)
}

func (h *handler) recordRejection(cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rejection = cause
}

// failed records why an attempt to register failed. FailedPrecondition means that the manager rejected the
// node. InvalidArgument (an invalid node description) also counts as a rejection.
func (h *handler) failed(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failure = err
	if errdefs.IsFailedPrecondition(err) || errdefs.IsInvalidArgument(err) {
		h.rejection = err
	}
}

// Due implements agent.Handler.
func (h *handler) Due() <-chan struct{} { return h.due }

// Outgoing implements agent.Handler.
func (h *handler) Outgoing() (msgs []*dispatchpb.SessionRequest) {
	index, changed := h.acknowledged()
	(*Worker)(h).releaseIfCurrent(index)
	if changed {
		msgs = append(msgs, &dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Acknowledge{
			Acknowledge: &dispatchpb.Acknowledge{Index: index},
		}})
	}
	if b := h.reports.Batch(); b != nil {
		msgs = append(msgs, &dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Statuses{Statuses: b}})
	}
	if images := h.images.take(); images != nil {
		msgs = append(msgs, &dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Images{Images: images}})
	}
	if volumes := h.volumes.take(); volumes != nil {
		msgs = append(msgs, &dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Volumes{Volumes: volumes}})
	}
	if d := h.describer.take(); d != nil {
		msgs = append(msgs, &dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Description{Description: d}})
	}
	return msgs
}

// acknowledged returns the index to acknowledge, and whether that index still has to be sent to the manager.
func (h *handler) acknowledged() (index uint64, changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	index = h.dnsSync.appliedIndex(h.applied)
	if h.cfg.Proxy != nil {
		index = h.cfg.Proxy.Applied(index)
	}
	changed = index > h.acked
	h.acked = max(h.acked, index)
	return index, changed
}

// Assignments implements agent.Handler.
func (h *handler) Assignments(a *dispatchpb.Assignments) error {
	current, sent := (*Worker)(h).currentDesired(), a.GetTasks()
	if err := current.expandPatches(a); err != nil {
		h.discardMeshDigest()
		return err
	}
	// Reject assignments that predate the cluster's recovery. A manager from before the recovery normally
	// rejects the session itself. This check is still needed if that manager runs an older version, or if the
	// session was already open.
	if epoch, _ := (*Worker)(h).recovery(); a.GetSettings().GetEpoch() < epoch {
		return fmt.Errorf("the assignments predate the cluster's recovery: %w", errdefs.ErrFailedPrecondition)
	}
	if err := current.addKeptTasks(a); err != nil {
		return err
	}
	next, gone, err := current.apply(a)
	if err != nil {
		return err
	}
	// Persist before acting, so that a container never exists without a stored assignment. Also persist before updating
	// h.desired. Otherwise, after a failed write, h.desired would already omit the removed tasks, and the worker would
	// miss their removal when the assignments are resent.
	if err := h.cfg.State.Apply(a); err != nil {
		return fmt.Errorf("persist assignments: %w", err)
	}
	if a.GetFull() {
		h.attemptHold.index.Store(next.index)
	}
	h.mu.Lock()
	h.desired = next
	h.mu.Unlock()
	h.mesh.lowWater.raise(a.GetLowWaterMark())
	if h.inventory.isOpen() {
		h.volumes.order(a.GetSettings())
	}
	h.leases.follow(next)
	h.tasks.applyAssignments(a.GetTasks(), gone, next.ports, next.ownPorts(h.cfg.Own))
	if a.GetFull() {
		h.requeueStatuses(sent)
		h.assigned.Store(true)
		h.sweeper.due.Notify()
	}
	(*Worker)(h).forwardSettings(next)
	if h.inventory.isOpen() {
		h.images.order(a.GetImageOrders())
	}
	h.mesh.due.Notify()
	return nil
}

// requeueStatuses queues the task statuses that managers are missing: changes that happened while no
// manager was reachable.
func (h *handler) requeueStatuses(assigned []*dispatchpb.TaskAssignment) {
	now := h.tasks.snapshots()
	for _, a := range assigned {
		t := a.GetTask()
		s, ok := now[t.GetId()]
		if s.Status.GetState() == lifecycle.Orphaned && !lifecycle.Ended(t.GetStatus().GetState()) {
			// A recovery has lost that state, and managers do not accept it from a node.
			s.Status = proto.CloneOf(s.Status)
			s.Status.State = lifecycle.Shutdown
		}
		if ok && isNewerStatus(s.Status, t.GetStatus()) {
			h.reports.Restate(t.GetId(), s.Status)
		}
	}
}

// isNewerStatus reports whether a node's own status of a task is newer than the managers' status.
// Comparing states is not enough: readiness, restarts and a pod's progress can change within one state.
func isNewerStatus(own, known *clusterpb.TaskStatus) bool {
	if own.GetState() != known.GetState() {
		return own.GetState() > known.GetState()
	}
	return own.GetUnready() != known.GetUnready() || own.GetPaused() != known.GetPaused() || pod.Restarts(own) > pod.Restarts(known) ||
		own.GetState() == lifecycle.Starting && own.GetMessage() != known.GetMessage() || !sameListeners(own, known)
}

func sameListeners(a, b *clusterpb.TaskStatus) bool {
	x, y := pod.MainStatus(a), pod.MainStatus(b)
	return slices.Equal(x.GetListenedPorts(), y.GetListenedPorts()) && slices.Equal(x.GetSilentPorts(), y.GetSilentPorts())
}

// Recorded implements agent.Handler.
func (h *handler) Recorded(sequence uint64) { h.reports.Recorded(sequence) }

// Logs implements agent.Handler.
func (h *handler) Logs(sub *dispatchpb.LogSubscription) { h.logs.take(sub) }
