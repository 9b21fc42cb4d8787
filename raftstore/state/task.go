package state

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

const (
	taskByService = iota
	taskByNode
	taskByAddress // tasks that have not ended
	taskByNetwork // likewise; omits ingress, which all tasks are in
	taskByFile    // likewise
	taskUnassigned
	taskIrregular
	taskWaiting
)

// KindTask is the kind of tasks.
const KindTask Kind = "task"

func taskKind() *kind[*clusterpb.Task] {
	return &kind[*clusterpb.Task]{
		name: KindTask,
		key:  (*clusterpb.Task).GetId,
		indexes: []func(*clusterpb.Task) []string{
			taskByService: func(t *clusterpb.Task) []string { return []string{t.GetServiceId()} },
			taskByNode: func(t *clusterpb.Task) []string {
				if t.GetNodeId() == "" {
					return nil
				}
				return []string{t.GetNodeId()}
			},
			taskByAddress: taskAddressIndex,
			taskByNetwork: attachmentIndex,
			taskByFile:    taskFileIndex,
			taskUnassigned: func(t *clusterpb.Task) []string {
				if t.GetNodeId() != "" || !lifecycle.Wanted(t) || t.GetDesired() == lifecycle.Pending {
					return nil
				}
				return []string{""}
			},
			taskIrregular: func(t *clusterpb.Task) []string {
				if !isIrregular(t) {
					return nil
				}
				return []string{""}
			},
			taskWaiting: waitingIndex,
		},
		keysOnly: []int{taskByAddress, taskByNetwork, taskByFile},
		item: func(t *clusterpb.Task) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Task{Task: t}}
		},
		object: (*raftpb.SnapshotItem).GetTask,
		restore: func(tx *tx, t *clusterpb.Task) {
			tx.shareSpec(t)
			tx.updateLoad(nil, t)
		},
		shiftTimes: shiftTaskTimes,
		belongs:    func(t *clusterpb.Task) (owner, node string) { return t.GetServiceId(), t.GetNodeId() },
	}
}

// shiftTaskTimes shifts the task timestamps that leaders wrote. An assigned task's observation time
// comes from its node's clock and stays unchanged.
func shiftTaskTimes(old *clusterpb.Task, by time.Duration) *clusterpb.Task {
	t := shallowTask(old)
	shiftBack(by, &t.CreatedAt, &t.AssignedAt, &t.DesiredAt, &t.StartAfter, &t.RunningAt, &t.CrashedAt, &t.RecoveredAt, &t.ReadyChangedAt)
	shiftBack(by, &t.PortsChangedAt)
	t.Attachments = shiftAllocations(t.GetAttachments(), by)
	if t.GetStatus() == nil {
		return t
	}
	t.Status = shallowStatus(t.GetStatus())
	shiftBack(by, &t.Status.AppliedAt)
	if t.GetNodeId() == "" {
		shiftBack(by, &t.Status.At)
	}
	return t
}

// Task returns the task with that id.
func (s *State) Task(id string) (*clusterpb.Task, bool) { return objectsOf(s).tasks.get(id) }

// TaskCount returns the number of tasks.
func TaskCount(s *State) int { return objectsOf(s).tasks.len() }

// Tasks yields every task, ordered by id.
func (s *State) Tasks() iter.Seq[*clusterpb.Task] { return objectsOf(s).tasks.all() }

// TasksAfter yields the tasks with an ID greater than id, ordered by ID. It filters by serviceID if
// that is set, or else by nodeID if that is set.
func (s *State) TasksAfter(id, serviceID, nodeID string) iter.Seq[*clusterpb.Task] {
	switch {
	case serviceID != "":
		return objectsOf(s).tasks.withAfter(taskByService, serviceID, id)
	case nodeID != "":
		return objectsOf(s).tasks.withAfter(taskByNode, nodeID, id)
	}
	return objectsOf(s).tasks.after(id)
}

// TasksOf yields the tasks of one service, ordered by id.
func (s *State) TasksOf(serviceID string) iter.Seq[*clusterpb.Task] {
	return objectsOf(s).tasks.with(taskByService, serviceID)
}

// TaskOwners yields the IDs of the services that have tasks, in order. It includes removed services.
func TaskOwners(s *State) iter.Seq[string] { return objectsOf(s).tasks.values(taskByService) }

// TasksOn yields the tasks assigned to a node, including finished tasks, ordered by ID.
func (s *State) TasksOn(nodeID string) iter.Seq[*clusterpb.Task] {
	return objectsOf(s).tasks.with(taskByNode, nodeID)
}

// UnassignedTasks yields the tasks that are waiting for a node and should still run, ordered by ID. It omits the tasks
// whose desired state is Pending, because they wait for a restart delay.
func (s *State) UnassignedTasks() iter.Seq[*clusterpb.Task] {
	return objectsOf(s).tasks.with(taskUnassigned, "")
}

// WaitingTasks yields the tasks of one service that must not start yet, ordered by ID.
func WaitingTasks(s *State, serviceID string) iter.Seq[*clusterpb.Task] {
	return objectsOf(s).tasks.with(taskWaiting, serviceID)
}

func waitingIndex(t *clusterpb.Task) []string {
	if t.GetDesired() >= lifecycle.Running {
		return nil
	}
	return []string{t.GetServiceId()}
}

// Addresses yields the distinct addresses of all unfinished tasks, in lexical order.
func (s *State) Addresses() iter.Seq[string] {
	var all []string
	for t := range s.Tasks() {
		all = append(all, heldAddresses(t)...)
	}
	slices.Sort(all)
	return slices.Values(slices.Compact(all))
}

func heldAddresses(t *clusterpb.Task) []string {
	if lifecycle.Ended(t.GetStatus().GetState()) {
		return nil
	}
	return network.Addresses(t.GetAttachments())
}

func taskAddressIndex(t *clusterpb.Task) (keys []string) {
	for _, addr := range heldAddresses(t) {
		keys = append(keys, taskAddressKey(addr))
	}
	return keys
}

// taskAddressKey returns the index value of a task's address. An IPv4 address is packed to fit in an item's prefix. As
// text, all addresses of a subnet would have the same prefix, and every comparison would miss the cache.
func taskAddressKey(text string) string {
	if addr, err := netip.ParseAddr(text); err == nil && addr.Is4() {
		return "\x00" + string(addr.AsSlice())
	}
	return text
}

// CreateTask adds a task. Its state defaults to NEW.
func CreateTask(t *clusterpb.Task) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateTask{CreateTask: &raftpb.CreateTask{Task: t}}}
}

// AssignTask places a task that has no node, and attaches it to networks.
func AssignTask(id, nodeID string, attachments []*clusterpb.Attachment) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_AssignTask{
		AssignTask: &raftpb.AssignTask{Id: id, NodeId: nodeID, Attachments: attachments},
	}}
}

// SetDesired raises the desired state of a task. reason is shown to users.
func SetDesired(id string, desired clusterpb.TaskState, reason string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetDesired{SetDesired: &raftpb.SetDesired{Id: id, Desired: desired, Reason: reason}}}
}

// PreemptTask requests that a task stop, to free resources for another task. The "by" argument is the ID of that other
// task.
func PreemptTask(id, by, reason string) *raftpb.Change {
	c := SetDesired(id, lifecycle.Shutdown, reason)
	c.GetSetDesired().PreemptedBy = by
	return c
}

// ObserveTask records a task's observed status, which replaces the stored status.
func ObserveTask(id string, status *clusterpb.TaskStatus) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ObserveTask{ObserveTask: &raftpb.ObserveTask{Id: id, Status: status}}}
}

// DeleteTask removes a task.
func DeleteTask(id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteTask{DeleteTask: &raftpb.DeleteTask{Id: id}}}
}

// createTask adds a task; it is skipped when the id exists.
func (tx *tx) createTask(c *raftpb.CreateTask) error {
	next := c.GetTask()
	if next.GetId() == "" {
		return reject(invalid, "a task needs an id")
	}
	if _, exists := tx.tasks.get(next.GetId()); exists {
		return nil
	}
	t := shallowTask(next)
	if err := tx.attach(t, next.GetAttachments()); err != nil {
		return err
	}
	t.Files = tx.followedFiles(t) // the template may be an earlier task or an entry of the history
	t.RemovedService = tx.removedServiceOf(t)
	tx.shareSpec(t)
	tx.setExpectations(t)
	now := tx.stamp
	if t.GetCreatedAt() == nil {
		// This is only a fallback. Orchestrators normally set CreatedAt themselves, so that a new task is always newer
		// than the slot's other tasks, even if this leader's clock is behind the previous leader's clock.
		t.CreatedAt = now
	}
	t.DesiredIndex, t.DesiredAt = tx.index, now
	t.Status = &clusterpb.TaskStatus{State: lifecycle.New, At: now}
	if next.GetStatus().GetState() != clusterpb.TaskState_TASK_STATE_UNSPECIFIED {
		t.Status = shallowStatus(next.GetStatus())
	}
	t.Status.AppliedAt = now
	tx.setTask(t)
	return nil
}

// recordRemovedService copies a service's labels to its tasks, whose scope depends on them.
func (tx *tx) recordRemovedService(svc *clusterpb.Service) {
	if !feature.Removals.In(tx.cluster.one()) {
		return
	}
	removed := &clusterpb.RemovedService{Labels: svc.GetSpec().GetLabels()}
	for _, old := range slices.Collect(tx.tasks.with(taskByService, svc.GetId())) {
		t := shallowTask(old)
		t.Version, t.RemovedService = tx.index, removed
		set(tx, &tx.tasks, t)
	}
}

// removedServiceOf returns the record for a new task whose creation has lost a race with the removal of its service.
func (tx *tx) removedServiceOf(t *clusterpb.Task) *clusterpb.RemovedService {
	if _, exists := tx.services.get(t.GetServiceId()); exists {
		return nil
	}
	for other := range tx.tasks.with(taskByService, t.GetServiceId()) {
		return other.GetRemovedService()
	}
	return nil
}

// shareSpec makes a task point to its service's data wherever the two are equal, so that memory holds only one copy.
func (tx *tx) shareSpec(t *clusterpb.Task) {
	svc, ok := tx.services.get(t.GetServiceId())
	if !ok {
		return
	}
	t.ServiceId = svc.GetId()
	if t.GetServiceName() == svc.GetSpec().GetName() {
		t.ServiceName = svc.GetSpec().GetName()
	}
	if proto.Equal(svc.GetSpec().GetTask(), t.GetSpec()) {
		t.Spec = svc.GetSpec().GetTask()
	}
	t.Images, t.Files, t.Ports = share(t.GetImages(), svc.GetImages()), share(t.GetFiles(), svc.GetFiles()), share(t.GetPorts(), svc.GetPorts())
}

// share returns the shared list if it equals the task's own list. Otherwise it returns the task's own list.
func share[M proto.Message](own, shared []M) []M {
	if slices.EqualFunc(own, shared, func(a, b M) bool { return proto.Equal(a, b) }) {
		return slices.Clip(shared)
	}
	return own
}

// assignTask assigns a task to a node. It is a no-op if the task is already assigned, deleted or should no longer run.
// It is also a no-op if the node was deleted, or if the task may no longer use its volumes on that node: the scheduler
// then sees the task as unassigned and chooses again.
func (tx *tx) assignTask(a *raftpb.AssignTask) error {
	old, ok := tx.tasks.get(a.GetId())
	if !ok || old.GetNodeId() != "" || !lifecycle.Wanted(old) {
		return nil
	}
	n, ok := tx.nodes.get(a.GetNodeId())
	if !ok || !tx.volumesAdmit(old, n) {
		return nil
	}
	t := shallowTask(old)
	if err := tx.attach(t, a.GetAttachments()); err != nil {
		return err
	}
	t.NodeId, t.Generic = n.GetId(), a.GetGeneric()
	now := tx.stamp
	t.Status = &clusterpb.TaskStatus{State: lifecycle.Assigned, At: now, AppliedAt: now}
	if c := tx.cluster.one(); feature.StaleNodes.In(c) || pod.IsKubernetes(t.GetSpec()) && feature.PodTermination.In(c) {
		t.AssignedAt = now
	}
	tx.setTask(t)
	return nil
}

// attach gives the task its addresses in each network. A conflict means that the allocator read a
// stale state.
func (tx *tx) attach(t *clusterpb.Task, attachments []*clusterpb.Attachment) error {
	t.Attachments = nil
	for _, a := range attachments {
		n, ok := tx.networks.get(a.GetNetworkId())
		if !ok {
			return reject(conflict, "network %s of task %s is gone", a.GetNetworkId(), t.GetId())
		}
		claimed := &clusterpb.Attachment{NetworkId: n.GetId()}
		t.Attachments = append(t.Attachments, claimed)
		for _, text := range a.GetAddresses() {
			addr, err := tx.claimAddress(t, text)
			if err != nil {
				return err
			}
			claimed.Addresses = append(claimed.Addresses, addr)
		}
	}
	return nil
}

// claimAddress returns the canonical form of an address. It fails if the address is already in use.
func (tx *tx) claimAddress(t *clusterpb.Task, text string) (string, error) {
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return "", reject(invalid, "task %s: %q is not an IP address", t.GetId(), text)
	}
	text = addr.String()
	for other := range tx.tasks.with(taskByAddress, taskAddressKey(text)) {
		return "", reject(conflict, "address %s is in use by task %s", text, other.GetId())
	}
	for svc := range tx.services.with(serviceByAddress, addressKey(addr)) {
		return "", reject(conflict, "address %s is in use by service %s", text, svc.GetSpec().GetName())
	}
	if b, ok := tx.balancerWith(balancerByAddress, text); ok {
		return "", reject(conflict, "address %s is in use by Kubernetes Service %s", text, balancerName(b.GetSpec()))
	}
	if tx.nodes.has(nodeByEndpoint, text) {
		return "", reject(conflict, "address %s is in use by a container", text)
	}
	if slices.Contains(network.Addresses(t.GetAttachments()), text) {
		return "", reject(invalid, "task %s: address %s is given twice", t.GetId(), text)
	}
	return text, nil
}

// setDesired raises a task's desired state. It is a no-op if the desired state is already at least
// as high, or if the task no longer exists.
func (tx *tx) setDesired(d *raftpb.SetDesired) error {
	if old, ok := tx.tasks.get(d.GetId()); ok {
		tx.raise(old, d)
	}
	return nil
}

func (tx *tx) raise(old *clusterpb.Task, d *raftpb.SetDesired) {
	raises, newGrace := lifecycle.Raises(old.GetDesired(), d.GetDesired()), acceptsGrace(old, d.GetStopGrace())
	skipsDrain := d.GetSkipDrain() && !old.GetSkipDrain()
	if !raises && !newGrace && !skipsDrain {
		return
	}
	t := shallowTask(old)
	t.DesiredIndex = tx.index // a new index sends the task to its node again
	if raises {
		t.Desired, t.DesiredReason, t.PreemptedBy, t.DesiredAt = d.GetDesired(), d.GetReason(), d.GetPreemptedBy(), tx.stamp
	}
	if newGrace {
		t.StopGrace = d.GetStopGrace()
	}
	t.SkipDrain = t.GetSkipDrain() || skipsDrain
	tx.setTask(t)
}

// observeTask records a task's observed status. It is a no-op if the status is stale or unchanged,
// or if the task no longer exists.
func (tx *tx) observeTask(o *raftpb.ObserveTask) error {
	old, ok := tx.tasks.get(o.GetId())
	status := o.GetStatus()
	if !ok || !lifecycle.Advances(old.GetStatus().GetState(), status.GetState()) {
		return nil
	}
	next := shallowStatus(status)
	if next.GetState() == lifecycle.Shutdown && old.GetDesired() < lifecycle.Shutdown {
		// The shutdown was not requested. Treat it as a failure, so that the restart policy delays the
		// next attempt.
		next.State, next.Err = lifecycle.Failed, cmp.Or(next.GetErr(), "its node stopped it, and nobody had asked for that")
	}
	next.AppliedAt = old.GetStatus().GetAppliedAt()
	if next.GetState() != old.GetStatus().GetState() {
		next.AppliedAt = tx.stamp
	}
	if next.GetState() == old.GetStatus().GetState() && proto.Equal(old.GetStatus(), next) {
		return nil
	}
	t := shallowTask(old)
	t.Status = next
	if next.GetState() == lifecycle.Running && t.GetRunningAt() == nil {
		t.RunningAt = tx.stamp
	}
	recordCrashes(t, old, tx.stamp)
	tx.recordReadiness(t, old)
	tx.recordPorts(t, old)
	tx.recordBinds(t)
	tx.holdAfterLateStart(old, t)
	tx.setTask(t)
	return nil
}

// orphanTasks ends the tasks of a node that is being removed.
func (tx *tx) orphanTasks(n *clusterpb.Node) {
	// Collect first, because the table must not be written during iteration.
	for _, old := range slices.Collect(tx.tasks.with(taskByNode, n.GetId())) {
		if lifecycle.Ended(old.GetStatus().GetState()) {
			continue
		}
		status := shallowStatus(old.GetStatus())
		status.State = lifecycle.Orphaned
		status.At, status.AppliedAt = tx.stamp, tx.stamp
		status.Message = ""
		status.Err = "node " + lifecycle.NodeName(n) + " was removed"
		t := shallowTask(old)
		t.Status = status
		tx.holdAfterLateStart(old, t)
		tx.setTask(t)
	}
}

// deleteTask removes a task; it is skipped when the task is gone.
func (tx *tx) deleteTask(d *raftpb.DeleteTask) error {
	if old, ok := tx.tasks.get(d.GetId()); ok {
		tx.holdAfterLateStart(old, nil)
		remove(tx, &tx.tasks, old)
		tx.updateLoad(old, nil)
		tx.releaseVirtual(old)
		tx.releaseSubnets(old)
	}
	return nil
}

func (tx *tx) setTask(t *clusterpb.Task) {
	t.Version = tx.index
	tx.updateLoad(tx.tasks.put(t), t)
	touch(tx, tx.tasks.kind, t)
	if lifecycle.Ended(t.GetStatus().GetState()) {
		tx.releaseVirtual(t)
		tx.releaseSubnets(t)
	}
}
