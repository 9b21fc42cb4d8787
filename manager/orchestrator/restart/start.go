package restart

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Controller starts held tasks when they are due. A held task is waiting for its restart delay, or for its predecessor
// to stop. The controller's keys are services.
func Controller() *control.Controller {
	return &control.Controller{
		Name:   "start",
		Keys:   control.ServiceKeys,
		KeysOf: control.ServicesOf,
		Plan: func(s *state.State, id string, now time.Time) ([]*raftpb.Change, time.Duration) {
			var changes []*raftpb.Change
			var again time.Duration
			for t := range state.WaitingTasks(s, id) {
				change, wait := start(t, s, now)
				if change != nil {
					changes = append(changes, change)
				}
				if wait > 0 && (again == 0 || wait < again) {
					again = wait
				}
			}
			return changes, again
		},
	}
}

// lookup is the part of the state that start reads.
type lookup interface {
	Cluster() *clusterpb.Cluster
	Service(id string) (*clusterpb.Service, bool)
	Task(id string) (*clusterpb.Task, bool)
	Node(id string) (*clusterpb.Node, bool)
}

// start returns the change that is due for a held task, or its remaining delay.
func start(t *clusterpb.Task, s lookup, now time.Time) (*raftpb.Change, time.Duration) {
	waits := t.GetDesired() == lifecycle.Ready || t.GetDesired() == lifecycle.Pending
	if !waits || lifecycle.Ended(t.GetStatus().GetState()) {
		return nil, 0
	}
	if wait := t.GetStartAfter().AsTime().Sub(now); t.GetStartAfter() != nil && wait > 0 {
		return restoreWaitReason(t), wait
	}
	if t.GetHold() {
		svc, _ := s.Service(t.GetServiceId())
		if old, ok := s.Task(t.GetPredecessor()); ok && !slot.MayFollow(t, old, s.Node) && !takeover.StartsFirst(s.Cluster(), svc, t, old, s.Node) {
			if t.GetDesired() == lifecycle.Pending { // the predecessor may be waiting for t to be prepared
				return slot.Desire(t, lifecycle.Ready, ""), 0
			}
			return nil, 0 // a change to the predecessor or its node requeues the service
		}
	}
	return slot.Desire(t, lifecycle.Running, ""), 0
}

// restoreWaitReason restores the wait reason in the status of a prepared task, because the worker's reports
// overwrote the reason set at creation.
func restoreWaitReason(t *clusterpb.Task) *raftpb.Change {
	if t.GetStatus().GetState() != lifecycle.Ready || t.GetDesiredReason() == "" || t.GetStatus().GetErr() != "" {
		return nil
	}
	status := proto.CloneOf(t.GetStatus())
	status.Err = t.GetDesiredReason()
	return state.ObserveTask(t.GetId(), status)
}
