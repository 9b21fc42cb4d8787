package progress

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
)

// A running task may not accept requests yet. These are the times for which it still counts as starting.
const (
	// startGrace applies to a healthy task, and to dependencies outside the cluster.
	startGrace = 30 * time.Second
	// uncheckedGrace applies to a task without a health check.
	uncheckedGrace = 2 * time.Minute
	// silentGrace applies to such a task until it is known to listen.
	silentGrace = 5 * time.Minute
)

// replica is the newest task of a slot, with the exits that precede it.
type replica struct {
	task *clusterpb.Task
	probation.Exits
	awaitsNextRun bool
}

// replicasOf groups the tasks of any services by slot.
func replicasOf(tasks []*clusterpb.Task, now time.Time) (list []replica) {
	byID, newest := make(map[string]*clusterpb.Task), make(map[string]*clusterpb.Task)
	for _, t := range tasks {
		byID[t.GetId()] = t
		slot := t.GetServiceId() + "." + pod.Slot(t)
		isNewest := newest[slot] == nil || lifecycle.NewestFirst(t, newest[slot]) < 0
		if isNewest && t.GetDesired() < lifecycle.Remove {
			newest[slot] = t
		}
	}
	lookup := func(id string) (*clusterpb.Task, bool) { return byID[id], byID[id] != nil }
	for _, slot := range slices.Sorted(maps.Keys(newest)) {
		list = append(list, replica{newest[slot], probation.AllExits(newest[slot], lookup, now), probation.AwaitsNextRun(newest[slot], lookup, now)})
	}
	return list
}

// awaitsRestart reports whether the slot is between an exit and its next start.
func (r replica) awaitsRestart() bool {
	status := r.task.GetStatus()
	isReplaced := r.task.GetAttempt() > 0 && status.GetState() <= lifecycle.Ready
	return isReplaced || slices.ContainsFunc(status.GetContainers(), pod.AwaitsRestart)
}

// lastStart returns when the attempt began that has exited last.
func (r replica) lastStart() time.Time {
	t := cmp.Or(r.Exited, r.task)
	return cmp.Or(t.GetRunningAt(), t.GetStartAfter(), t.GetCreatedAt()).AsTime()
}

// readyAt returns the time from which a slot is assumed to serve others, or has finished. It returns false if the slot
// is starting, is about to be restarted, or runs a job.
func (r replica) readyAt() (time.Time, bool) {
	t := r.task
	since := cmp.Or(t.GetRecoveredAt(), t.GetRunningAt()).AsTime()
	// The last report may be that of a new listener, or of a passed readiness check.
	changed := t.GetStatus().GetAppliedAt().AsTime()
	hasCompleted := t.GetRun() > 0 && t.GetStatus().GetState() == lifecycle.Complete
	switch {
	case hasCompleted || r.awaitsNextRun || t.GetDesired() > lifecycle.Running:
		return changed, true
	case t.GetRun() > 0 || !lifecycle.Serving(t):
		return time.Time{}, false
	case pod.Health(t.GetStatus(), 0).GetState() == clusterpb.HealthStatus_STATE_HEALTHY:
		return changed.Add(startGrace), true
	case len(listening.Open(t)) == 0:
		return since.Add(silentGrace), true
	}
	return slices.MaxFunc([]time.Time{since.Add(uncheckedGrace), changed.Add(startGrace)}, time.Time.Compare), true
}

// haveSettled reports whether no slot is starting, and each exiting slot has failed again since all others were ready.
// That covers a chain, in which a service waits for another one that is still in its restart delay.
func haveSettled(replicas []replica) bool {
	var ready, retried []time.Time
	for _, r := range replicas {
		at, isReady := r.readyAt()
		switch {
		case isReady:
			ready = append(ready, at)
		case r.awaitsRestart():
			retried = append(retried, r.lastStart())
		default:
			return false
		}
	}
	if len(ready) == 0 {
		return true
	}
	return !slices.ContainsFunc(retried, slices.MaxFunc(ready, time.Time.Compare).After)
}

// peerTasks lists the tasks that the service may be waiting for. It omits those that cannot be placed or that wait for
// a dependency, which may be this very service.
func (f *follower) peerTasks(ctx context.Context) ([]*clusterpb.Task, error) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	services, err := client.ListServices(ctx, f.api.services)
	if err != nil {
		return nil, err
	}
	peers := make(map[string]*clusterpb.Service)
	for _, v := range services {
		if svc := v.GetService(); svc.GetId() != f.id && isPeer(f.seen.GetService().GetSpec(), svc.GetSpec()) {
			peers[svc.GetId()] = svc
		}
	}
	if len(peers) == 0 {
		return nil, nil
	}
	tasks, err := client.ListTasks(ctx, f.api.tasks, &controlpb.ListTasksRequest{ServiceIds: slices.Sorted(maps.Keys(peers))})
	return slices.DeleteFunc(tasks, func(t *clusterpb.Task) bool {
		isGated := t.GetNodeId() == "" && t.GetAttempt() == 0 && len(awaitedBy(peers[t.GetServiceId()])) > 0
		return isGated || lifecycle.ReasonOf(t.GetStatus()) == clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE
	}), err
}

// isPeer reports whether another service shares a stack or a network with s, and is not a scheduled job.
func isPeer(s, other *clusterpb.ServiceSpec) bool {
	sharesNetwork := slices.ContainsFunc(s.GetTask().GetNetworks(), func(a *clusterpb.AttachmentSpec) bool {
		return slices.ContainsFunc(other.GetTask().GetNetworks(), func(b *clusterpb.AttachmentSpec) bool {
			return a.GetNetwork() == b.GetNetwork()
		})
	})
	sharesStack := stack.Of(s) != "" && stack.Of(s) == stack.Of(other)
	return (sharesStack || sharesNetwork) && !job.IsScheduled(other)
}
