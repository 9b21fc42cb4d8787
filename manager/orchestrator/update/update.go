package update

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/finding/reachability"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/slotcache"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// nodeReportPeriods is the number of heartbeat periods within which every live node reports its current status after a
// leader change. It exceeds the time that the dispatcher waits for the nodes, so that a dead node is known by then.
const nodeReportPeriods = 2*spec.HeartbeatLease + 1

// maxStep is the maximum size, in bytes, of the slot progress in one write. A service may have more slots than fit in
// one log entry, and all of the slots may change together.
const maxStep = 256 << 10

// maxReasons is the maximum number of failed slots whose reason is stored in the progress. The progress
// is part of the service object, whose size is limited.
const maxReasons = 100

// Controller returns the updater. The "since" argument is the time at which this manager became the leader. The
// controller's keys are services; id generates task IDs.
func Controller(id func() string, since time.Time) *control.Controller {
	cache := new(slotcache.Cache)
	return &control.Controller{
		Name:    "update",
		Keys:    control.ServiceKeys,
		KeysOf:  keysOf,
		Observe: cache.Observe,
		Plan: func(s *state.State, key string, now time.Time) ([]*raftpb.Change, time.Duration) {
			svc, ok := s.Service(key)
			if !ok || svc.GetUpdate() == nil || svc.GetPausedToZero() {
				return nil, 0
			}
			marks := cache.Of(s, key)
			svc, narrowed := narrow(svc, marks)
			tasks, omitted := marks.Unmarked()
			if !narrowed {
				tasks, omitted = slices.Collect(s.TasksOf(key)), 0
			}
			p := newPlanner(svc, tasks, s, id, now)
			p.omitted, p.since, p.unmet = omitted, since, order.ForRollout(svc, s)
			period := clustersize.HeartbeatPeriod(spec.HeartbeatPeriod(s.Cluster().GetSpec()), state.NodeCount(s))
			p.reportDelay = max(p.reportDelay, nodeReportPeriods*period)
			p.plan()
			for _, sl := range p.slots {
				marks.Set(sl.Number, p.markOf(sl))
			}
			if p.back != nil { // the status of a rollback has a code that earlier formats lack
				p.status = format.Strip(s.Cluster(), p.status)
			}
			return p.result()
		},
	}
}

// keysOf maps a changed object to its services, and to any services that depend on those services, because the
// rollouts of the dependent services may be waiting for the change.
func keysOf(s *state.State, ref state.Ref) (keys []string) {
	if ref.Kind == state.KindService {
		for svc := range state.WaitingServices(s, ref.ID) {
			keys = append(keys, svc.GetId())
		}
	}
	for _, id := range control.ServicesOf(s, ref) {
		keys = append(keys, id)
		svc, _ := s.Service(id)
		for _, other := range s.Dependents(svc.GetSpec().GetName()) {
			if rollout.TakesSlots(other.GetUpdate().GetState()) {
				keys = append(keys, other.GetId())
			}
		}
	}
	return keys
}

// planner computes the next step of one service's rollout.
type planner struct {
	svc   *clusterpb.Service
	cfg   *clusterpb.UpdateConfig
	nodes slot.Cluster
	paths func() reachability.Paths
	id    func() string
	now   time.Time
	// since is when the leader took over; the zero time means long ago.
	since time.Time
	// reportDelay is how long a new leader waits for the nodes to report: nodeReportPeriods heartbeat periods.
	reportDelay time.Duration
	// change classifies the rollout.
	change func() guard.Change
	// unmet describes the service's unmet dependency, if any.
	unmet string

	tasks []*clusterpb.Task
	// omitted counts the slots that narrow has left out.
	omitted int
	// all holds every other slot of the service. The "slots" field holds the slots that can be changed now.
	all, slots []slot.Slot
	dates      *slot.Dates

	// status starts as a copy of the service's update status and is edited into the new one.
	status *clusterpb.UpdateStatus
	// pace is set once status reflects the tasks.
	pace pacing.Pace
	// reasons counts the failed slots whose reason is stored in status.
	reasons int
	// back is the spec that the service returns to if this step is a rollback.
	back    *clusterpb.SpecRecord
	changes []*raftpb.Change
	again   time.Duration
}

func newPlanner(svc *clusterpb.Service, tasks []*clusterpb.Task, nodes slot.Cluster, id func() string, now time.Time) *planner {
	all := slot.Group(slices.Values(tasks))
	p := &planner{
		svc: svc, cfg: rollout.Config(svc), tasks: tasks, nodes: nodes, id: id, now: now,
		all: all, slots: withoutUnhealthy(slot.Within(svc, all, nodes.Node), svc.GetUpdate(), nodes.Node), dates: slot.NewDates(svc, nodes.Node),
		status: proto.CloneOf(svc.GetUpdate()), reportDelay: nodeReportPeriods * spec.DefaultHeartbeatPeriod,
	}
	p.paths = reachability.Lazy(nodes.Nodes())
	p.change = sync.OnceValue(func() guard.Change { return guard.ChangeOf(svc) })
	p.slots = slices.DeleteFunc(slices.Clone(p.slots), p.skips)
	for _, e := range p.status.GetProgress() {
		if e.GetErr() != "" {
			p.reasons++
		}
	}
	return p
}

// plan runs the steps of the rollout in order. Each step reads only the state, so it does not
// matter in which step the previous leader stopped.
func (p *planner) plan() {
	p.status.Blocked = "" // a later step sets it again if the rollout is still blocked
	p.stopStaleCanaries()
	p.skipDrains()
	switch is := p.status.GetState(); {
	case rollout.IsPaused(is):
		p.stopReplacedTasks() // let the started slots finish
		return
	case rollout.IsOver(is):
		// After a rollout, old tasks remain only in failed slots or in a global service.
		if rollout.Failed(p.status) > 0 || spec.IsGlobal(p.svc.GetSpec()) {
			p.stopReplacedTasks()
			p.retry()
		}
		return
	}
	p.countSlots()
	p.watch()
	awaitsVerdict := p.awaitsVerdict()
	switch {
	case p.tooManyFailures():
		p.status.Blocked = ""
		p.applyFailureAction()
	case awaitsVerdict && guard.StopsForTraffic(p.svc):
		return
	default:
		p.promote()
	}
	if p.back != nil {
		return // the next step belongs to the rollback
	}
	if !p.awaitsReports() {
		p.pace = pacing.Of(p.next(), p.tasks)
	}
	p.stopReplacedTasks()
	if rollout.IsUnderWay(p.status.GetState()) {
		p.retry()
	}
	if rollout.TakesSlots(p.status.GetState()) {
		p.startSlots()
	}
	if rollout.TakesSlots(p.status.GetState()) && !awaitsVerdict {
		p.complete()
	}
}

// countSlots counts the slots to change when the rollout has just started.
func (p *planner) countSlots() {
	if p.status.GetSlots() > 0 || len(p.status.GetProgress()) > 0 {
		return
	}
	for _, s := range p.slots {
		if p.dirty(s) {
			p.status.Slots++
		}
	}
	for _, s := range p.all {
		if p.skips(s) && p.dirty(s) {
			p.status.Slots++
		}
	}
	if p.status.GetStartedAt() == nil {
		p.status.StartedAt = timestamppb.New(p.now)
	}
}

// result returns the planned changes. It puts the status update first. If the stored status has changed in the
// meantime, that update is rejected, and the task changes are rejected along with it. If the status update exceeds
// maxStep, result returns only a part of it, and leaves the task changes to a later plan.
func (p *planner) result() ([]*raftpb.Change, time.Duration) {
	switch {
	case p.back != nil:
		return []*raftpb.Change{state.RollBack(p.svc.GetId(), p.svc.GetSpecVersion(), p.status, p.back)}, p.again
	case !proto.Equal(p.status, p.svc.GetUpdate()):
		step, complete := rollout.Portion(p.svc.GetUpdate(), p.status, maxStep)
		status := state.SetUpdateStatus(p.svc, step)
		if !complete {
			return []*raftpb.Change{status}, time.Millisecond
		}
		return append([]*raftpb.Change{status}, p.changes...), p.again
	}
	return p.changes, p.again
}

// wake requests that the service be planned again at the given time.
func (p *planner) wake(at time.Time) {
	if in := max(at.Sub(p.now), time.Millisecond); p.again == 0 || in < p.again {
		p.again = in
	}
}
