package fill

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the orchestrator. Its keys are services; id generates task IDs.
func Controller(id func() string) *control.Controller { return ControllerSince(id, time.Time{}) }

// ControllerSince is like Controller, for a leader that was elected at the given time.
func ControllerSince(id func() string, elected time.Time) *control.Controller {
	return &control.Controller{
		Name:   "fill",
		Keys:   control.ServiceKeys,
		KeysOf: control.ServicesOf,
		Plan: func(s *state.State, key string, now time.Time) ([]*raftpb.Change, time.Duration) {
			svc, ok := s.Service(key)
			if !ok {
				return removeAll(slices.Collect(s.TasksOf(key)), "its service was removed"), 0
			}
			p := planner{svc: svc, nodes: s, dates: slot.NewDates(svc, s.Node), paths: reachability.Lazy(s.Nodes()), id: id, now: now, elected: elected}
			p.haltsPods = feature.PodTermination.In(s.Cluster())
			tasks := slices.Collect(s.TasksOf(key))
			return p.plan(tasks), sooner(p.nextGraceEnd(tasks, s.Task), p.nextPodTimer(tasks))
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
	// haltsPods is set if the nodes apply kubepod.SurvivesShutdown.
	haltsPods bool

	now, elected time.Time
}

// plan returns the changes that give the service its desired slots, each with one task that should
// run.
func (p planner) plan(tasks []*clusterpb.Task) (changes []*raftpb.Change) {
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
	slots := slot.Group(slices.Values(tasks))
	if p.svc.GetSpec().GetOrphaned() && !p.svc.GetPausedToZero() {
		return p.keepOrphans(slots)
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
	for _, s := range slots {
		if !p.isSteady(s) {
			changes = append(changes, retire(s, p.reconcileSlot(s))...)
		}
	}
	for _, s := range missing {
		changes = append(changes, state.CreateTask(s.From.Task(p.id(), s.Slot, p.now)))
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
