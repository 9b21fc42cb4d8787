package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/allocator"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// onlyKey is the scheduler's only work-queue key. One pass considers all pending tasks, because each placement changes
// the capacity that is left for the other tasks.
const onlyKey = "tasks"

// reasonInterval is the minimum interval between two writes of a task's pending reason. Reasons include
// node counts, which fluctuate.
const reasonInterval = 5 * time.Second

// Controller returns the scheduler.
func Controller() *control.Controller { return newController(coldStart{}) }

// ControllerSince is like Controller, for a leader that was elected at the given time and in the given state.
func ControllerSince(s *state.State, elected time.Time) *control.Controller {
	return newController(newColdStart(s, elected))
}

func newController(start coldStart) *control.Controller {
	cache, down := newCaches(), make(outages)
	return &control.Controller{
		Name:    "scheduler",
		Keys:    func(*state.State) []string { return []string{onlyKey} },
		KeysOf:  keysOf,
		Observe: cache.censuses.observe,
		Plan: func(s *state.State, _ string, now time.Time) ([]*raftpb.Change, time.Duration) {
			groups, left := pendingGroups(s), start.remaining(s, now)
			if left > 0 { // a task that is bound to its node gains nothing by waiting
				groups = slices.DeleteFunc(groups, func(g *group) bool { return !g.global && !g.resumes })
			}
			groups, awaited := down.withoutAwaited(s, groups, now)
			changes, again := plan(s, groups, cache, passLimit(s, groups), now)
			return changes, sooner(again, sooner(left, awaited))
		},
	}
}

// sooner returns the shorter of two delays, of which 0 means none.
func sooner(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// caches is what the scheduler keeps between passes.
type caches struct {
	addresses *allocator.Allocator
	censuses  *censusCache
}

func newCaches() caches { return caches{allocator.New(), new(censusCache)} }

// keysOf triggers the scheduler when tasks are pending and the change may affect their placement. A new task is
// relevant, and so is any change to an object other than a task. A change to an existing task is relevant if the task
// released its reservations, restored a preemption budget or may satisfy a dependency.
func keysOf(s *state.State, ref state.Ref) []string {
	if ref.Kind == state.KindTask {
		t, ok := s.Task(ref.ID)
		if ok && t.GetNodeId() != "" && lifecycle.Wanted(t) && !restoresBudget(s, t) && !mayUnblock(s, t) {
			return nil
		}
	}
	for range s.UnassignedTasks() {
		return []string{onlyKey}
	}
	return nil
}

// plan places the pending tasks, one priority after the other. limit is the size of each quota.
func plan(s *state.State, pending []*group, cache caches, limit int, now time.Time) (changes []*raftpb.Change, again time.Duration) {
	groups, changes, again := unblocked(s, pending, now)
	if len(groups) == 0 {
		return changes, again
	}
	c, free := newClusterFrom(cache.censuses, s, groups, now), cache.addresses.On(s)
	again = cmp.Or(again, c.reserveForFailovers(s, now))
	p := newPreemption(s, c)
	small, large := setQuotas(groups, limit)
	for _, level := range byPriority(groups) {
		p.holdForRetries(level[0].priority)
		start := len(changes)
		for _, g := range level {
			g.recordsCodes, g.recordsRejections = feature.ObstacleCodes.In(s.Cluster()), feature.RejectionCodes.In(s.Cluster())
			changes = append(changes, c.place(g, free, now)...)
			changes = append(changes, c.overflow(s, g, free, now)...)
		}
		groupByNode(changes[start:])
		changes = append(changes, p.nominateAll(level, free)...)
		if small.exceeded || large.exceeded {
			break // a lower priority must not take the capacity of the remaining tasks
		}
	}
	changes = append(changes, c.stopSwapped(groups)...)
	for _, g := range groups {
		for _, u := range g.unplaced {
			if g.quota.admit() {
				changes = append(changes, g.quota.spend(g.recordPendingReason(u.task, u.reason, now))...)
			}
		}
		if g.reasonDeferred {
			again = reasonInterval
		}
	}
	if small.exceeded || large.exceeded || mayAttract(groups, changes) {
		again = time.Millisecond
	}
	return changes, again
}

// groupByNode sorts a long list of assignments by node. Such a list takes many log entries, and sorting it lets each
// node receive its tasks in one message.
func groupByNode(changes []*raftpb.Change) {
	const long = 1000
	if len(changes) <= long {
		return
	}
	byNode := make(map[string][]*raftpb.Change)
	for _, c := range changes {
		node := c.GetAssignTask().GetNodeId()
		byNode[node] = append(byNode[node], c)
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		changes = changes[copy(changes, byNode[node]):]
	}
}

// place assigns a node and allocates addresses for each task of a group. Tasks that fit on no node
// are left in g.unplaced.
func (c *cluster) place(g *group, free *allocator.Pass, now time.Time) (changes []*raftpb.Change) {
	for _, t := range g.tasks {
		c.countOutgoing(t, -1)
	}
	var waiting []*clusterpb.Task
	for _, t := range g.tasks {
		if !g.quota.admit() {
			c.countOutgoing(t, 1)
			continue
		}
		own, assigned := c.placeTask(g, t, free, now)
		changes = append(changes, g.quota.spend(own)...)
		if !assigned {
			waiting = append(waiting, t)
		}
	}
	for _, t := range waiting {
		changes = append(changes, g.stopIfInTheWay(t, c)...)
		c.countOutgoing(t, 1)
	}
	if len(g.unplaced) == 0 {
		g.tree = nil // otherwise the pass would keep a ranking of all nodes for each group
	}
	noNode := g.explain(g.rejections)
	for _, u := range g.unplaced {
		if u.reason.text == "" {
			u.reason = noNode
		}
	}
	return changes
}

// placeTask returns the changes that assign a task of the group, or that record why it waits.
func (c *cluster) placeTask(g *group, t *clusterpb.Task, free *allocator.Pass, now time.Time) (changes []*raftpb.Change, assigned bool) {
	h, homeReason := g.requiredNode(t, c)
	waits := pendingReason{text: homeReason}
	if h == nil && homeReason == "" {
		h, waits = g.choose(t, c)
	}
	switch {
	case h == nil && waits.text != "": // not waiting for capacity
		return g.recordPendingReason(t, waits, now), false
	case h == nil || waits.text != "":
		g.unplaced = append(g.unplaced, &unplacedTask{task: t, only: h, reason: waits})
		return nil, false
	}
	if cause := cmp.Or(c.unstoppedWriter(t, h), g.strands(t, c, h)); cause != "" {
		return g.recordPendingReason(t, pendingReason{text: cause}, now), false
	}
	attachments, err := free.AttachOn(t, h.node)
	if err != nil {
		return append(g.recordPendingReason(t, pendingReason{text: err.Error()}, now), c.stopForAddress(t)...), false
	}
	assignment := state.AssignTask(t.GetId(), h.node.GetId(), attachments)
	assignment.GetAssignTask().Generic = h.take(t)
	c.recordUse(t, h)
	c.addNeighbor(t, h.node)
	// With task affinities, a placement can change the rank of other nodes. Discard the ranking, so that it is
	// rebuilt.
	if g.placed(h); len(g.neighborhood.rules) > 0 {
		g.tree, g.rejections = nil, make(map[reason]int)
	}
	return []*raftpb.Change{assignment}, true
}

// recordPendingReason records why a task is pending, unless the reason is unchanged or the previous one was
// written too recently.
func (g *group) recordPendingReason(t *clusterpb.Task, reason pendingReason, now time.Time) []*raftpb.Change {
	status := t.GetStatus()
	if !g.recordsRejections {
		reason.rejections = nil
	}
	if status.GetState() == lifecycle.Pending {
		if status.GetErr() == reason.text && slices.Equal(status.GetRejections(), reason.rejections) {
			return nil
		}
		if now.Sub(status.GetAt().AsTime()) < reasonInterval {
			g.reasonDeferred = true
			return nil
		}
	}
	next := proto.CloneOf(status)
	if next == nil {
		next = new(clusterpb.TaskStatus)
	}
	next.State, next.Err, next.At = lifecycle.Pending, reason.text, timestamppb.New(now)
	next.Reason, next.Rejections = clusterpb.TaskStatus_REASON_UNSPECIFIED, reason.rejections
	if g.recordsCodes {
		next.Reason = reason.code
	}
	return []*raftpb.Change{state.ObserveTask(t.GetId(), next)}
}
