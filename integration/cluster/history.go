package cluster

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	networks "github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// History replays the cluster's committed log and yields every state, oldest first.
func (c *Cluster) History() iter.Seq[*state.State] { return c.referenceLog().history() }

// referenceLog is the log of the manager with the highest applied index.
type referenceLog struct {
	disk *raftstore.Memory
	upTo uint64 // last index known to be committed
}

func (n referenceLog) history() iter.Seq[*state.State] {
	return func(yield func(*state.State) bool) {
		s, err := initialState(n.disk)
		if err != nil || !yield(s) {
			return
		}
		_ = eachEntry(n.disk, func(l *raft.Log) error {
			if l.Type != raft.LogCommand || l.Index <= s.Index || l.Index > n.upTo {
				return nil
			}
			cmd := new(raftpb.Command)
			if err := proto.Unmarshal(l.Data, cmd); err != nil {
				return err
			}
			s, _ = s.Apply(l.Index, cmd)
			if !yield(s) {
				return errStop
			}
			return nil
		})
	}
}

// initialState returns the state before the first entry of a log. It is the newest snapshot, or empty if there is none.
// A snapshot exists if a new cluster was forced, or if Config.LogBytes caused a compaction.
func initialState(m *raftstore.Memory) (*state.State, error) {
	metas, err := m.Snapshots.List()
	if err != nil || len(metas) == 0 {
		return state.NewState(), err
	}
	_, from, err := m.Snapshots.Open(metas[0].ID)
	if err != nil {
		return nil, err
	}
	s, err := state.ReadSnapshot(from)
	return s, errors.Join(err, from.Close())
}

var errStop = errors.New("stop")

// referenceLog returns the log of the manager with the highest applied index. At least one manager
// must be running.
func (c *Cluster) referenceLog() (w referenceLog) {
	c.t.Helper()
	for _, n := range c.Nodes {
		if s := c.StateOn(n); s != nil && (w.disk == nil || s.Index > w.upTo) {
			w = referenceLog{n.disk, s.Index}
		}
	}
	if w.disk == nil {
		c.t.Fatal("cannot read the history: no manager is up")
	}
	return w
}

// CorruptLog replaces a string in the log of a manager that is down. The replacement must have the
// same length. The manager then restarts with a state that differs from the other managers'.
func CorruptLog(n *Node, text, with string) {
	n.cluster.must(eachEntry(n.disk, func(l *raft.Log) error {
		changed := *l
		changed.Data = bytes.ReplaceAll(l.Data, []byte(text), []byte(with))
		return n.disk.Log.StoreLog(&changed)
	}))
}

// check verifies the invariants in every state.
func (c *Cluster) check(w referenceLog) {
	c.t.Helper()
	checked := newChecker()
	for s := range w.history() {
		before := checked.before
		if before.Index == 0 { // a snapshot does not record which of its nodes were down
			for n := range s.Nodes() {
				checked.wasDown[n.GetId()] = true
			}
		}
		problems := append(checked.next(s), stopsOnSuspicion(before, s)...)
		for _, problem := range problems {
			c.t.Errorf("state %d: %s", s.Index, problem)
		}
		if len(problems) > 0 {
			return // later states most likely repeat the problem
		}
	}
}

// checker checks a sequence of states.
type checker struct {
	before *state.State
	// drained holds the nodes that were at some point relabeled, or evicted their tasks.
	// A task that moves off such a node may run at the same time as its replacement.
	drained map[string]bool
	// wasDown are the nodes that were ever down.
	wasDown map[string]bool
}

func newChecker() checker {
	return checker{before: state.NewState(), drained: make(map[string]bool), wasDown: make(map[string]bool)}
}

// next returns the invariant violations in the next state.
func (c *checker) next(now *state.State) (problems []string) {
	before := c.before
	c.before = now
	for n := range now.Nodes() {
		old, existed := before.Node(n.GetId())
		c.wasDown[n.GetId()] = c.wasDown[n.GetId()] || lifecycle.Down(n)
		relabelled := existed && !maps.Equal(old.GetSpec().GetLabels(), n.GetSpec().GetLabels())
		c.drained[n.GetId()] = c.drained[n.GetId()] || relabelled || evictsTasks(now, n)
	}
	problems = append(append(problems, portConflicts(now)...), addressViolations(now)...)
	slots := make(map[string]*clusterpb.Task)
	for t := range now.Tasks() {
		if old, ok := before.Task(t.GetId()); ok {
			problems = append(problems, backwardTransitions(old, t)...)
		}
		if lifecycle.Ended(t.GetStatus().GetState()) {
			continue
		}
		if !c.mustBeOnlyTaskInSlot(t) {
			continue
		}
		key := fmt.Sprintf("%s.%d", t.GetServiceId(), t.GetSlot())
		if other, taken := slots[key]; taken {
			problems = append(problems, fmt.Sprintf("two tasks occupy slot %d of %s:\n%v\n%v", t.GetSlot(), t.GetServiceName(), other, t))
		}
		slots[key] = t
	}
	return problems
}

// evictsTasks reports whether a node has tasks, and is drained, is shutting down or has a taint that evicts them. Every node
// is drained while it joins, but has no tasks then.
func evictsTasks(s *state.State, n *clusterpb.Node) bool {
	isDrained := n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN
	expels := len(constraint.Expelling(constraint.Taints(n), nil)) > 0
	evicts := isDrained || expels || n.GetDescription().GetStopping()
	return evicts && len(slices.Collect(s.TasksOn(n.GetId()))) > 0
}

// stopsOnSuspicion reports the last serving task of a stateless service if it was stopped because its node is down,
// or was removed in favor of a task on a down node. The states must be consecutive, because a replacement may stop
// serving later.
func stopsOnSuspicion(before, now *state.State) (problems []string) {
	serves := func(t *clusterpb.Task) bool {
		n, _ := now.Node(t.GetNodeId())
		return lifecycle.TakesConnections(t, n)
	}
	for t := range now.Tasks() {
		if t.GetDesired() <= lifecycle.Running || t.GetCanary() || slot.Stopping(t, now.Node) {
			continue
		}
		old, _ := before.Task(t.GetId())
		if !lifecycle.Serving(old) || t.GetDesiredReason() != kubepod.NodeDown && !yieldsToDownNode(t, now) {
			continue
		}
		svc, ok := now.Service(t.GetServiceId())
		mustLeave := cmp.Or(slot.Drained(t, now.Node), slot.Expelled(t, svc, now.Node), slot.Misplaced(t, svc, now.Node)) != ""
		isWriter := len(spec.SingleWriterStorage(&clusterpb.ServiceSpec{Mode: svc.GetSpec().GetMode(), Task: t.GetSpec()})) > 0
		startsFirst := ok && isStateless(svc) && !isWriter && !svc.GetSpec().GetOrphaned() && (!mustLeave || slot.Overlaps(svc))
		if startsFirst && !slices.ContainsFunc(slices.Collect(now.TasksOf(svc.GetId())), serves) {
			problems = append(problems, "the last serving task was stopped on a suspicion: "+Line(t))
		}
	}
	return problems
}

// yieldsToDownNode reports whether t is being removed, while its slot keeps a task of its version on a down node.
func yieldsToDownNode(t *clusterpb.Task, s *state.State) bool {
	if t.GetDesired() != lifecycle.Remove {
		return false
	}
	for other := range s.TasksOf(t.GetServiceId()) {
		n, _ := s.Node(other.GetNodeId())
		isDuplicate := other.GetSlot() == t.GetSlot() && other.GetSlotNodeId() == t.GetSlotNodeId() && other.GetSpecVersion() == t.GetSpecVersion()
		if isDuplicate && lifecycle.Wanted(other) && lifecycle.Down(n) {
			return true
		}
	}
	return false
}

// addressViolations reports addresses that are assigned to more than one task or service, and tasks or services that
// have no address in one of their networks.
func addressViolations(s *state.State) (problems []string) {
	owners := make(map[string]string)
	claim := func(owner string, attachments []*clusterpb.Attachment) {
		for _, a := range networks.Addresses(attachments) {
			if other, taken := owners[a]; taken {
				problems = append(problems, fmt.Sprintf("%s and %s both have address %s", other, owner, a))
			}
			owners[a] = owner
		}
	}
	for svc := range s.Services() {
		claim("service "+svc.GetSpec().GetName(), svc.GetVirtual())
		if named, has := len(svc.GetSpec().GetTask().GetNetworks()), len(svc.GetVirtual()); has < named && spec.HasVirtual(svc.GetSpec()) && networks.Instead(svc.GetSpec().GetTask()) == "" {
			problems = append(problems, fmt.Sprintf("service %s has addresses in %d of %d networks", svc.GetSpec().GetName(), has, named))
		}
	}
	for t := range s.Tasks() {
		if lifecycle.Ended(t.GetStatus().GetState()) {
			continue
		}
		claim("task "+t.GetId(), t.GetAttachments())
		named, in := len(t.GetSpec().GetNetworks())+1, 0
		for _, a := range t.GetAttachments() {
			n, _ := s.Network(a.GetNetworkId())
			isNamed := func(requested *clusterpb.AttachmentSpec) bool { return requested.GetNetwork() == n.GetSpec().GetName() }
			if a.GetNetworkId() == networks.Ingress || slices.ContainsFunc(t.GetSpec().GetNetworks(), isNamed) {
				in++ // networks that were joined automatically do not count
			}
		}
		if networks.Instead(t.GetSpec()) != "" {
			named = 0
		}
		if t.GetNodeId() != "" && in != named {
			problems = append(problems, fmt.Sprintf("task %s is in %d of %d networks", t.GetId(), in, named))
		}
	}
	return problems
}

// portConflicts reports ports that two services both publish, ignoring host-mode ports.
func portConflicts(s *state.State) (problems []string) {
	published := make(map[port.Key]string)
	for svc := range s.Services() {
		for _, p := range svc.GetPorts() {
			if port.HasHostMode(p) {
				continue
			}
			key := port.Of(p)
			if other, taken := published[key]; taken {
				problems = append(problems, fmt.Sprintf("services %s and %s both publish %s", other, svc.GetSpec().GetName(), key))
			}
			published[key] = svc.GetSpec().GetName()
		}
	}
	return problems
}

// backwardTransitions reports invalid changes to a task: a state or desired state that goes backward, a change of state
// after the task has ended, or a move to another node.
func backwardTransitions(old, t *clusterpb.Task) (problems []string) {
	from, to := old.GetStatus().GetState(), t.GetStatus().GetState()
	if to < from || lifecycle.Ended(from) && to != from {
		problems = append(problems, fmt.Sprintf("task %s made an invalid transition from %s to %s", t.GetId(), lifecycle.Name(from), lifecycle.Name(to)))
	}
	if t.GetDesired() < old.GetDesired() {
		problems = append(problems, fmt.Sprintf("the desired state of task %s went backward from %s to %s", t.GetId(), lifecycle.Name(old.GetDesired()), lifecycle.Name(t.GetDesired())))
	}
	if old.GetNodeId() != "" && t.GetNodeId() != old.GetNodeId() {
		problems = append(problems, fmt.Sprintf("task %s moved from %s to %q", t.GetId(), old.GetNodeId(), t.GetNodeId()))
	}
	return problems
}

// mustBeOnlyTaskInSlot reports whether t must be the only task desired to run in its slot. That is the case if t's
// service exists and uses neither start-first order nor canaries, and t is not a standby. Unless the service explicitly
// specifies stop-first order, a task that a drain or a rebalance moves is exempt too. So is a stateless task whose
// node was down.
func (c *checker) mustBeOnlyTaskInSlot(t *clusterpb.Task) bool {
	svc, ok := c.before.Service(t.GetServiceId())
	if !ok || !lifecycle.Wanted(t) || t.GetCanary() {
		return false
	}
	old, _ := c.before.Task(t.GetPredecessor())
	if t.GetHold() && t.GetDesired() <= lifecycle.Ready && (c.wasDown[old.GetNodeId()] || old.GetSpecVersion() != t.GetSpecVersion()) {
		return false // t is a standby, which must not start while the old task should still run
	}
	if c.wasDown[t.GetNodeId()] && isStateless(svc) && !c.isNewestInSlot(t) {
		return false // t may run until its replacement serves, or is removed
	}
	update, rollback := svc.GetSpec().GetUpdate(), svc.GetSpec().GetRollback()
	if startFirst(update) || startFirst(rollback) {
		return false
	}
	return update.GetOrder() == clusterpb.UpdateConfig_ORDER_STOP_FIRST || !c.drained[t.GetNodeId()] && t.GetId() != svc.GetRebalance().GetTaskId()
}

// isNewestInSlot reports whether no later task of t's slot should run.
func (c *checker) isNewestInSlot(t *clusterpb.Task) bool {
	for other := range c.before.TasksOf(t.GetServiceId()) {
		if other.GetSlot() == t.GetSlot() && lifecycle.Wanted(other) && lifecycle.NewestFirst(other, t) < 0 {
			return false
		}
	}
	return true
}

// isStateless reports whether a service is not a job, a bare Pod, an ordered service or a single writer.
func isStateless(svc *clusterpb.Service) bool {
	s := svc.GetSpec()
	return !spec.IsJob(s) && !kubepod.IsBare(svc) && !spec.IsOrdered(s) && len(spec.SingleWriterStorage(s)) == 0
}

func startFirst(u *clusterpb.UpdateConfig) bool {
	return u.GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST || u.GetCanary() > 0
}
