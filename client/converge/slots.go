package converge

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// WaitsForTurn is the reason shown for a slot that the rollout has not reached yet.
const WaitsForTurn = "waiting to be updated"

// slots returns the status of each slot of svc, followed by its canaries.
func slots(svc *clusterpb.Service, tasks []*clusterpb.Task, current func(*clusterpb.Task) bool, now time.Time) []Slot {
	bySlot := make(map[uint32][]*clusterpb.Task)
	var canaries []*clusterpb.Task
	for _, t := range tasks {
		if t.GetCanary() && lifecycle.Wanted(t) {
			canaries = append(canaries, t)
			continue
		}
		bySlot[t.GetSlot()] = append(bySlot[t.GetSlot()], t)
	}
	var list []Slot
	for _, number := range slotNumbers(int(svc.GetSpec().GetReplicated().GetReplicas()), bySlot) {
		s := slot(svc, number, bySlot[number], current, now)
		s.number = number
		if t := deferredTask(svc, bySlot[number], current); t != nil {
			s.Deferred = true
			s.setReason(t.GetStatus().GetErr())
		}
		if s.Reason == WaitsForTurn && !isHeldByGuard(svc) {
			s.setReason(cmp.Or(svc.GetUpdate().GetBlocked(), s.Reason))
		}
		if i := slices.IndexFunc(bySlot[number], isStopping); i >= 0 && s.State == lifecycle.Ready {
			s.Draining = true
			s.setReason(drainReason(svc, bySlot[number][i]))
		}
		if text := guardReason(svc, number, s); text != "" {
			s.setReason(text)
		}
		list = append(list, s)
	}
	slices.SortFunc(canaries, func(a, b *clusterpb.Task) int { return cmp.Compare(a.GetSlot(), b.GetSlot()) })
	for _, t := range canaries {
		list = append(list, Slot{
			Name: id.Short(pod.Slot(t)), Canary: true, TaskID: t.GetId(), NodeID: t.GetNodeId(),
			State: t.GetStatus().GetState(), Reason: reason(t, nil, now), Restarts: pod.Restarts(t.GetStatus()),
			Done: lifecycle.Serving(t), Unplaced: isUnplaced(t, now), Activity: activity(t, now), SilentPorts: silentPorts(t),
		})
	}
	return list
}

// isHeldByGuard reports whether a rollout's blocked field describes the objection of a guard, rather than a dependency.
func isHeldByGuard(svc *clusterpb.Service) bool {
	u := svc.GetUpdate()
	return guard.IsWarmingUp(u.GetTraffic()) || slices.ContainsFunc(u.GetProgress(), func(e *clusterpb.SlotUpdate) bool {
		return e.GetRunningAt() == nil && e.GetDoneAt() == nil
	})
}

// guardReason returns why a guard holds the rollout at a slot whose new task serves, or "".
func guardReason(svc *clusterpb.Service, number uint32, s Slot) string {
	u := svc.GetUpdate()
	e := rollout.Progress(u, number)
	if !s.Done || e == nil || e.GetRunningAt() != nil && !guard.IsWarmingUp(u.GetTraffic()) {
		return ""
	}
	return u.GetBlocked()
}

// setReason sets a reason that is not a failure.
func (s *Slot) setReason(text string) { s.Reason, s.Activity = text, text }

func isStopping(t *clusterpb.Task) bool {
	return t.GetStatus().GetState() == lifecycle.Running && t.GetDesired() > lifecycle.Running
}

// drainReason describes the wait for a stopping task. Only a task that clients can reach has connections to drain.
func drainReason(svc *clusterpb.Service, old *clusterpb.Task) string {
	limit := spec.DrainTimeout(pod.Main(old.GetSpec()))
	if limit == 0 || len(old.GetPorts())+len(old.GetAttachments())+len(svc.GetSpec().GetRoutes()) == 0 {
		return "waiting for the previous task to stop"
	}
	return fmt.Sprintf("waiting for the previous task to drain its connections (at most %s) and stop", limit)
}

// silentPorts returns the ports of a serving task that get connections, if the task listens on none of them.
func silentPorts(t *clusterpb.Task) string {
	if !lifecycle.Serving(t) {
		return ""
	}
	return listening.Format(listening.Silent(t))
}

// deferredTask returns the pending task of a slot that the rollout skipped, or nil. A global
// rollout also skips a paused or unhealthy node, whose task keeps the old spec.
func deferredTask(svc *clusterpb.Service, tasks []*clusterpb.Task, current func(*clusterpb.Task) bool) *clusterpb.Task {
	for _, t := range tasks {
		if !lifecycle.Wanted(t) || t.GetStatus().GetState() != lifecycle.Pending {
			continue
		}
		progress := rollout.Progress(svc.GetUpdate(), t.GetSlot())
		skipped := t.GetSlotNodeId() != "" && !current(t) && rollout.IsOver(svc.GetUpdate().GetState())
		if skipped || rollout.IsDeferred(progress) && progress.GetTaskId() == t.GetId() {
			return t
		}
	}
	return nil
}

// slotNumbers returns the numbers of the relevant slots, sorted. The numbers need not be contiguous
// after a scale-down. A slot is relevant if it has a task that should run, or if managers have given
// up restarting its task. If there are fewer relevant slots than replicas, slotNumbers adds slots with non-terminal
// tasks, and then the lowest unused numbers.
func slotNumbers(replicas int, bySlot map[uint32][]*clusterpb.Task) (list []uint32) {
	var rest []uint32
	for number, tasks := range bySlot {
		if slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return t.GetDesired() <= lifecycle.Running }) || abandonedTask(tasks) != nil {
			list = append(list, number)
		} else if slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return !lifecycle.Ended(t.GetStatus().GetState()) }) {
			rest = append(rest, number)
		}
	}
	slices.Sort(rest)
	missing := max(0, replicas-len(list))
	taken := make(map[uint32]struct{})
	for _, number := range slices.Concat(list, rest) {
		taken[number] = struct{}{}
	}
	for number := uint32(1); len(rest) < missing; number++ {
		if _, ok := taken[number]; !ok {
			rest = append(rest, number)
		}
	}
	list = append(list, rest[:missing]...)
	slices.Sort(list)
	return list
}

// slot returns the status of a slot, based on its most relevant task.
func slot(svc *clusterpb.Service, number uint32, tasks []*clusterpb.Task, current func(*clusterpb.Task) bool, now time.Time) Slot {
	if len(tasks) == 0 {
		return Slot{Name: strconv.FormatUint(uint64(number), 10), State: lifecycle.New, Reason: "no task yet"}
	}
	t := slices.MinFunc(tasks, func(a, b *clusterpb.Task) int { return compareRelevance(a, b, current) })
	s := Slot{
		Name: id.Short(pod.Slot(t)), TaskID: t.GetId(), NodeID: t.GetNodeId(), State: t.GetStatus().GetState(),
		Reason: reason(t, lastFailure(tasks, t), now), Activity: activity(t, now), Restarts: pod.Restarts(t.GetStatus()),
		Before: slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return lifecycle.Serving(t) && !current(t) }),
	}
	switch {
	case isStopping(t):
		s.setReason("stopping")
	case !current(t):
		s.setReason(WaitsForTurn)
	case lifecycle.Serving(t):
		s.Done, s.SilentPorts = true, silentPorts(t)
		s.setReason("")
	case len(svc.GetSpec().GetRoutes()) == 0 && probation.AwaitsNextRun(t, probation.Among(tasks), now):
		s.Done, s.awaitsNextRun = true, true
		s.setReason("completed, and runs again after its restart delay")
	default:
		s.Done, s.Unplaced = t == abandonedTask(tasks), isUnplaced(t, now)
	}
	return s
}

// compareRelevance orders the tasks of a slot by relevance: tasks that should run first, then tasks
// with the desired spec, then the newest.
func compareRelevance(a, b *clusterpb.Task, current func(*clusterpb.Task) bool) int {
	rank := func(t *clusterpb.Task) (n int) {
		if lifecycle.Wanted(t) {
			n -= 2
		}
		if current(t) {
			n--
		}
		return n
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), lifecycle.NewestFirst(a, b))
}

// abandonedTask returns the newest task of a slot if it has exited and managers will not restart it.
func abandonedTask(tasks []*clusterpb.Task) *clusterpb.Task {
	last := slices.MinFunc(tasks, lifecycle.NewestFirst)
	if lifecycle.GivenUp(last) {
		return last
	}
	return nil
}

// lastFailure returns the newest failed task among the slot's tasks that are older than t.
func lastFailure(tasks []*clusterpb.Task, t *clusterpb.Task) (last *clusterpb.Task) {
	for _, other := range tasks {
		older := lifecycle.NewestFirst(t, other) < 0
		if older && lifecycle.IsFailure(other.GetStatus().GetState()) && (last == nil || lifecycle.NewestFirst(other, last) < 0) {
			last = other
		}
	}
	return last
}

func isUnplaced(t *clusterpb.Task, now time.Time) bool {
	return lifecycle.ReasonOf(t.GetStatus()) == clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE && !t.GetStartAfter().AsTime().After(now)
}

// activity describes what t is doing or waiting for, without the cause of any failure.
func activity(t *clusterpb.Task, now time.Time) string {
	switch {
	case lifecycle.Recovering(t) && lifecycle.Wanted(t):
		return "restarting in place"
	case lifecycle.Ended(t.GetStatus().GetState()):
		return ""
	}
	return reason(t, nil, now)
}

// reason explains why t is not running, or describes t's current activity. If an earlier task of the slot failed,
// the text includes the cause.
func reason(t, died *clusterpb.Task, now time.Time) string {
	if lifecycle.Recovering(t) && lifecycle.Wanted(t) {
		return "restarting in place: " + inplace.LastFailure(t).GetStatus().GetErr()
	}
	status := t.GetStatus()
	text := cmp.Or(status.GetErr(), status.GetMessage())
	if wait := t.GetStartAfter().AsTime().Sub(now); t.GetStartAfter() != nil && wait > 0 && status.GetState() <= lifecycle.Ready {
		text = fmt.Sprintf("restarts in %s", wait.Round(time.Second))
	}
	if died == nil || status.GetState() >= lifecycle.Running {
		return text
	}
	if text != "" {
		text += ", "
	}
	return text + "previous task failed: " + cmp.Or(died.GetStatus().GetErr(), "no reason given")
}
