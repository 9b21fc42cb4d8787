package rebalance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	timestamppb "google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// reasonServiceUpdated is the reason recorded when a rebalance yields to a rollout, which
// reschedules the tasks anyway.
const reasonServiceUpdated = "the service was updated"

// planner takes one step of a service's rebalance.
type planner struct {
	state  *state.State
	svc    *clusterpb.Service
	status *clusterpb.RebalanceStatus // a copy, to be changed
	id     func() string
	now    time.Time
}

// next starts a move, or ends the rebalance if no move is left.
func (p planner) next() []*raftpb.Change {
	if p.status.GetMoved() >= p.status.GetPlanned() {
		return p.end("")
	}
	if !rollout.IsOver(p.svc.GetUpdate().GetState()) {
		return p.end(reasonServiceUpdated)
	}
	if reason := order.ForMove(p.svc.GetSpec(), p.state); reason != "" && !p.isRestart() {
		return p.end("a new task would be " + reason)
	}
	if p.isRestart() {
		old, ok := p.state.Task(p.status.GetRestart())
		if !ok || !lifecycle.Wanted(old) {
			return p.end("the task has already stopped")
		}
		return p.replace(old, "")
	}
	moves := scheduler.Moves(p.state, p.svc, 1, p.now)
	if len(moves) == 0 {
		return p.end("")
	}
	old, _ := p.state.Task(moves[0].GetTaskId())
	return p.replace(old, moves[0].GetToNodeId())
}

// isRestart reports whether this rebalance is the restart of a single task.
func (p planner) isRestart() bool { return p.status.GetRestart() != "" }

// replace starts replacing a task with one on the given node, or on any node if nodeID is "".
func (p planner) replace(old *clusterpb.Task, nodeID string) []*raftpb.Change {
	slots := slot.Group(p.state.TasksOf(p.svc.GetId()))
	s := slots[slices.IndexFunc(slots, func(s slot.Slot) bool { return s.Number == old.GetSlot() })]
	if len(s.Wanted()) > 1 { // otherwise the task would get two concurrent replacements
		return p.end("the task is already being replaced")
	}
	t := slot.Current(p.svc).Successor(p.id(), s, old, p.now)
	t.MoveTo, p.status.TaskId = cmp.Or(t.GetMoveTo(), nodeID), t.GetId()
	// Write the rebalance status first, so that a partial commit never leaves an unmonitored task.
	if slot.Overlaps(p.svc) && (!p.isRestart() || mayShareNode(p.svc)) {
		return append(p.record(), state.CreateTask(t))
	}
	return append(p.record(), p.stop(old), state.CreateTask(slot.HoldBack(t)))
}

// mayShareNode reports whether a task and its replacement may run on one node. They must not share a node if they write
// to persistent storage or use the host network: two databases must not write the same files, and two servers cannot
// bind the same host port. A service with start-first updates is exempt, because that update order declares that the
// service tolerates the overlap.
func mayShareNode(svc *clusterpb.Service) bool {
	t := svc.GetSpec().GetTask()
	writes := slices.ContainsFunc(pod.Mounts(t), func(m *clusterpb.Mount) bool {
		return !m.GetReadOnly() && (m.GetBind() != nil || m.GetVolume().GetVolume().GetName() != "")
	})
	return svc.GetSpec().GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST || !writes && network.Instead(t) != network.Host
}

// watch completes or aborts the move whose new task is t.
func (p planner) watch(t *clusterpb.Task) (changes []*raftpb.Change, again time.Duration) {
	old, ok := p.state.Task(t.GetPredecessor())
	hasOld := ok && lifecycle.Wanted(old) // if false, t is the slot's only wanted task
	wait, failure := p.checkNewTask(t)
	failure = cmp.Or(failure, reachability.Of(p.state.Nodes()).Strands(p.svc, old, t.GetNodeId()))
	switch {
	case failure != "":
		if hasOld {
			// Remove the failed task instead of keeping it as history. Otherwise the restart policy would treat the
			// task as the slot's last attempt.
			changes = append(changes, slot.Desire(t, lifecycle.Remove, "its move was abandoned"))
		}
		if !p.isRestart() {
			failure = fmt.Sprintf("moving %s: %s", pod.ShortName(t), failure)
		}
		return append(changes, p.end(failure)...), 0
	case wait > 0:
		return nil, wait
	case hasOld:
		changes = append(changes, p.stop(old))
	}
	p.status.Moved++
	p.status.TaskId = ""
	return append(changes, p.record()...), 0
}

// checkNewTask returns the remaining monitor time of the new task, or the reason why it failed.
func (p planner) checkNewTask(t *clusterpb.Task) (wait time.Duration, failure string) {
	cfg := p.svc.GetSpec().GetUpdate()
	switch retried := inplace.LastFailure(t); {
	case t.GetSpecVersion() != p.svc.GetSpecVersion():
		return 0, reasonServiceUpdated
	case lifecycle.EndedByItself(t.GetStatus().GetState()), slot.Unplaceable(t):
		return 0, slot.Cause(t)
	case !lifecycle.Wanted(t):
		return 0, cmp.Or(t.GetDesiredReason(), slot.Cause(t))
	case retried != nil:
		return 0, slot.Cause(retried)
	case lifecycle.Unready(t):
		return 0, cmp.Or(t.GetStatus().GetMessage(), "not ready")
	}
	if n, _ := p.state.Node(t.GetNodeId()); lifecycle.TakesConnections(t, n) {
		return spec.Monitor(cfg) - slot.Uptime(t, p.now), ""
	}
	if wait = spec.ProgressDeadline(cfg) - p.now.Sub(t.GetCreatedAt().AsTime()); wait <= 0 {
		return 0, fmt.Sprintf("the new task is not ready after %s", spec.ProgressDeadline(cfg))
	}
	return wait, ""
}

func (p planner) stop(old *clusterpb.Task) *raftpb.Change {
	if p.isRestart() {
		return slot.Desire(old, lifecycle.Shutdown, "restarted")
	}
	return slot.Desire(old, lifecycle.Shutdown, "moved to another node")
}

func (p planner) end(failure string) []*raftpb.Change {
	p.status.TaskId, p.status.Err, p.status.EndedAt = "", failure, timestamppb.New(p.now)
	return p.record()
}

func (p planner) record() []*raftpb.Change {
	return []*raftpb.Change{state.SetRebalanceStatus(p.svc, p.status)}
}
