package fill

import (
	"math"
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/slotcache"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the orchestrator. Its keys are services; id generates task IDs.
func Controller(id func() string) *control.Controller { return ControllerSince(id, time.Time{}) }

// ControllerSince is like Controller, for a leader that was elected at the given time.
func ControllerSince(id func() string, elected time.Time) *control.Controller {
	cache := new(slotcache.Cache)
	return &control.Controller{
		Name:    "fill",
		Keys:    control.ServiceKeys,
		KeysOf:  control.ServicesOf,
		Observe: cache.Observe,
		Plan: func(s *state.State, key string, now time.Time) ([]*raftpb.Change, time.Duration) {
			svc, ok := s.Service(key)
			nodes := state.NodeCount(s)
			if !ok {
				changes := removeAll(slices.Collect(s.TasksOf(key)), "its service was removed")
				return changes[:clustersize.Portion(len(changes), nodes)], 0 // the changes queue the service again
			}
			p := planner{svc: svc, nodes: s, dates: slot.NewDates(svc, s.Node), paths: reachability.Lazy(s.Nodes()), id: id, now: now, elected: elected}
			p.cluster, p.haltsPods = s.Cluster(), feature.PodTermination.In(s.Cluster())
			p.marks, p.limit = cache.Of(s, key), math.MaxInt
			tasks, steady := p.marks.Unmarked()
			slots := slot.Group(slices.Values(tasks))
			if steady > 0 && !mayOmit(svc, slots, steady) {
				tasks, steady = slices.Collect(s.TasksOf(key)), 0
				slots = slot.Group(slices.Values(tasks))
			}
			p.omitted = steady
			splits := maySplit(svc, steady+len(slots))
			if splits {
				p.limit = clustersize.Batch(nodes)
			}
			changes := p.plan(tasks, slots)
			if splits {
				changes = changes[:clustersize.Portion(len(changes), nodes)]
			}
			return changes, sooner(p.nextGraceEnd(slots), p.nextPodTimer(tasks))
		},
	}
}

// planner holds the inputs of a plan for one service.
type planner struct {
	svc   *clusterpb.Service
	nodes slot.Cluster
	dates *slot.Dates
	id    func() string
	paths func() reachability.Paths
	// cluster determines the available features.
	cluster *clusterpb.Cluster
	// haltsPods is set if the nodes apply kubepod.SurvivesShutdown.
	haltsPods bool
	// marks has the slots that stay steady. omitted is their number if the plan omits them, and 0 otherwise.
	marks   *slotcache.Slots
	omitted int
	// limit is the maximum number of slots to add.
	limit int

	now, elected time.Time
}

// maySplit reports whether the plan for a service with the given number of slots may take several turns. During a
// rollout, the specs of new slots depend on the slots that exist before the first is added. A scale-down compares all
// nodes for each surplus slot, which is too slow to repeat.
func maySplit(svc *clusterpb.Service, slots int) bool {
	scalesDown := !spec.IsGlobal(svc.GetSpec()) && slots > int(spec.Replicas(svc.GetSpec()))
	return rollout.IsOver(svc.GetUpdate().GetState()) && !scalesDown
}

// mayOmit reports whether a plan can do without a number of steady slots, given the other slots. That is the case if no
// slot must be removed, and if the missing ones simply get the current spec.
func mayOmit(svc *clusterpb.Service, slots []slot.Slot, steady int) bool {
	replicas, isOrdered := spec.Replicas(svc.GetSpec()), spec.IsOrdered(svc.GetSpec())
	switch missing := int(replicas) - steady - len(slots); {
	case spec.IsGlobal(svc.GetSpec()) || missing < 0:
		return false
	case missing > 0:
		return !isOrdered && rollout.IsOver(svc.GetUpdate().GetState())
	}
	return !isOrdered || !slices.ContainsFunc(slots, func(s slot.Slot) bool { return s.Number > replicas })
}

// plan returns the changes that give the service its desired slots, each with one task that should
// run.
func (p planner) plan(tasks []*clusterpb.Task, slots []slot.Slot) (changes []*raftpb.Change) {
	for _, t := range tasks {
		if lifecycle.Wanted(t) && slot.Obsolete(p.svc, t) {
			changes = append(changes, slot.Desire(t, lifecycle.Remove, "it was created while its service was blocked"))
		} else if reason := p.reasonToEvict(t); reason != "" {
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, reason))
		}
	}
	if len(changes) > 0 {
		return changes // the next plan refills the slots
	}
	if p.svc.GetSpec().GetOrphaned() && !p.svc.GetPausedToZero() {
		return p.keepOrphans(slots)
	}
	if p.omitted > 0 {
		return append(p.reconcileSlots(slots), p.addBesideOmitted(slots)...)
	}
	gone, missing := slot.Differ(p.svc, slots, p.nodes)
	left := make(map[uint32]bool, len(gone))
	for _, s := range gone {
		left[s.Number] = true
	}
	if !p.svc.GetPausedToZero() {
		surplus := gone
		if gone, missing = slot.Due(p.svc, tasks, surplus, missing, p.nodes.Node); len(gone) == 0 {
			gone = p.mustLeave(surplus)
		}
	}
	for _, s := range gone {
		reason := "its service was scaled down"
		if s.Node != "" {
			reason = "its node is no longer eligible for its service"
		}
		changes = append(changes, removeAll(s.Tasks, reason)...)
	}
	slots = slices.DeleteFunc(slots, func(s slot.Slot) bool { return left[s.Number] })
	if p.svc.GetPausedToZero() {
		return append(changes, p.pause(slots)...)
	}
	if spec.IsJob(p.svc.GetSpec()) {
		return append(changes, p.run(tasks, slots, missing)...)
	}
	changes = append(changes, p.reconcileSlots(slots)...)
	for _, s := range missing[:min(p.limit, len(missing))] {
		changes = append(changes, state.CreateTask(s.From.Task(p.id(), s.Slot, p.now)))
	}
	return changes
}

// addBesideOmitted creates the missing slots. As in [slot.Differ], they get the lowest free numbers.
func (p planner) addBesideOmitted(slots []slot.Slot) (changes []*raftpb.Change) {
	missing := min(p.limit, int(spec.Replicas(p.svc.GetSpec()))-p.omitted-len(slots))
	taken := make(map[uint32]bool, len(slots))
	for _, s := range slots {
		taken[s.Number] = true
	}
	for number := uint32(1); len(changes) < missing; number++ {
		if !p.marks.Marked(number) && !taken[number] {
			changes = append(changes, state.CreateTask(slot.Current(p.svc).Task(p.id(), slot.Slot{Number: number}, p.now)))
		}
	}
	return changes
}

// reconcileSlots reconciles the slots that are not steady. It marks the others, unless their pod is going to expire.
func (p planner) reconcileSlots(slots []slot.Slot) (changes []*raftpb.Change) {
	for _, s := range slots {
		if p.marks.Marked(s.Number) {
			continue
		}
		if !p.isSteady(s) {
			changes = append(changes, retire(s, p.reconcileSlot(s))...)
		} else if _, reason := p.expiry(s.Newest()); reason == "" {
			p.marks.Set(s.Number, slotcache.Idle)
		}
	}
	return changes
}

// mustLeave returns the surplus slots that cannot wait for their turn, for example because their node is drained.
func (p planner) mustLeave(surplus []slot.Slot) []slot.Slot {
	return slices.DeleteFunc(surplus, func(s slot.Slot) bool { return p.reasonToLeave(s.Newest()) == "" })
}

// isSteady is a cheap test for the common case: the slot's newest task may stay where it is, and all other tasks are
// retired.
func (p planner) isSteady(s slot.Slot) bool {
	t := s.Newest()
	if !lifecycle.Wanted(t) || t.GetCanary() || s.Node != t.GetNodeId() && s.Node != "" ||
		slices.ContainsFunc(s.Tasks[1:], func(old *clusterpb.Task) bool { return old.GetDesired() <= lifecycle.Running }) {
		return false
	}
	n, ok := p.nodes.Node(t.GetNodeId())
	own := func(string) (*clusterpb.Node, bool) { return n, ok }
	return slot.Lost(t, own) == "" && p.reasonToLeaveAmong(t, own) == ""
}

// removeAll marks tasks for removal, including exited ones, so that the reaper deletes them.
func removeAll(tasks []*clusterpb.Task, reason string) (changes []*raftpb.Change) {
	for _, t := range tasks {
		if lifecycle.Raises(t.GetDesired(), lifecycle.Remove) {
			changes = append(changes, slot.Desire(t, lifecycle.Remove, reason))
		}
	}
	return changes
}
