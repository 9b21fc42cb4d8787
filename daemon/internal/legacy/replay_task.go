package legacy

import (
	"cmp"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

func (r *replica) createTask(t *clusterpb.Task) error {
	if t.GetId() == "" {
		return errRejected
	}
	if r.tasks[t.GetId()] != nil {
		return nil
	}
	t.CreatedAt, t.DesiredIndex, t.DesiredAt = cmp.Or(t.GetCreatedAt(), r.now), r.index, r.now
	if t.GetStatus().GetState() == clusterpb.TaskState_TASK_STATE_UNSPECIFIED {
		t.Status = &clusterpb.TaskStatus{State: lifecycle.New, At: r.now}
	}
	t.Status.AppliedAt = r.now
	return r.attach(t, network.Answering(t.GetAttachments()))
}

func (r *replica) assignTask(id, nodeID string, addresses []string) error {
	old := r.tasks[id]
	if old == nil || old.GetNodeId() != "" || !lifecycle.Wanted(old) || r.nodes[nodeID] == nil {
		return nil
	}
	t := clone(old)
	t.NodeId, t.Status = nodeID, &clusterpb.TaskStatus{State: lifecycle.Assigned, At: r.now, AppliedAt: r.now}
	return r.attach(t, addresses)
}

// attach stores a task with its addresses, unless one of them is in use.
func (r *replica) attach(t *clusterpb.Task, addresses []string) error {
	var canonical []string
	for _, text := range addresses {
		addr, err := netip.ParseAddr(text)
		text = addr.String()
		holder := r.tasks[r.holders[text]]
		inUse := !lifecycle.Ended(holder.GetStatus().GetState()) && slices.Contains(network.Answering(holder.GetAttachments()), text)
		if err != nil || inUse || slices.Contains(canonical, text) {
			return errRejected
		}
		canonical = append(canonical, text)
		put(r, r.holders, text, t.GetId())
	}
	t.Attachments = attachments(canonical)
	r.setTask(t)
	return nil
}

func (r *replica) setDesired(d *raftpb.SetDesired) {
	if old := r.tasks[d.GetId()]; old != nil && lifecycle.Raises(old.GetDesired(), d.GetDesired()) {
		t := clone(old)
		t.Desired, t.DesiredReason, t.DesiredIndex, t.DesiredAt = d.GetDesired(), d.GetReason(), r.index, r.now
		r.setTask(t)
	}
}

func (r *replica) observeTask(o *raftpb.ObserveTask) {
	old, next := r.tasks[o.GetId()], o.GetStatus()
	if old == nil || !lifecycle.Advances(old.GetStatus().GetState(), next.GetState()) {
		return
	}
	if next.AppliedAt = r.now; next.GetState() == old.GetStatus().GetState() {
		next.AppliedAt = old.GetStatus().GetAppliedAt()
	}
	if proto.Equal(old.GetStatus(), next) {
		return
	}
	t := clone(old)
	if t.Status = next; next.GetState() == lifecycle.Running {
		t.RunningAt = cmp.Or(t.GetRunningAt(), r.now)
	}
	r.setTask(t)
}

func (r *replica) setTask(t *clusterpb.Task) {
	t.Version = r.index
	put(r, r.tasks, t.GetId(), t)
}
