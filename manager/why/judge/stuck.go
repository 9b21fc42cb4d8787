package judge

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	causes "github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// stuckGrace is how long a start may report no progress, and how long a stop may exceed its timeouts.
	stuckGrace = 40 * time.Second
	// startupGrace replaces stuckGrace once a process runs, because init containers and hooks report no progress.
	startupGrace = 5 * time.Minute
)

// stuckTask reports a task that does not finish starting or stopping, whatever the cause. A stuck start is an error if
// no other task serves.
func (l *serviceLister) stuckTask() *clusterpb.Finding {
	for t := range l.state.TasksOf(l.service.GetId()) {
		status := t.GetStatus()
		if t.GetNodeId() == "" || lifecycle.Ended(status.GetState()) || l.isDisabled(t.GetNodeId()) {
			continue
		}
		var text string
		switch {
		case lifecycle.Wanted(t) && l.isStartStuck(t):
			text = " makes no progress in the state " + lifecycle.Name(status.GetState()) + detail(cmp.Or(status.GetErr(), status.GetMessage()))
		case !lifecycle.Wanted(t) && l.lasted(t.GetDesiredAt(), stopTimeout(t)+stuckGrace):
			text = " has not stopped, although its stop grace period has passed"
		default:
			continue
		}
		f := finding{cause: whypb.Cause_CAUSE_TASK_STUCK, text: taskName(l.state, t) + text, node: state.NodeName(l.state, t.GetNodeId())}
		e := l.entry(f, lastProgress(t))
		return causes.Rate(e, causes.Harm.If(lifecycle.Wanted(t) && !spec.IsJob(l.service.GetSpec()) && !l.serves()))
	}
	return nil
}

func (l *serviceLister) isStartStuck(t *clusterpb.Task) bool {
	status := t.GetStatus()
	if status.GetState() >= t.GetDesired() {
		return false // it is running, or the managers keep it ready
	}
	if status.GetState() == lifecycle.Starting {
		awaitsHealthCheck := pod.Health(status, culprit(t)).GetState() == clusterpb.HealthStatus_STATE_STARTING // it has its own limit
		return !awaitsHealthCheck && l.lasted(lastProgress(t), startupGrace)
	}
	return l.lasted(lastProgress(t), stuckGrace)
}

// lastProgress returns when a task's desired state or status last changed. Only the node records the time of a new
// message, so a node whose clock is ahead delays the finding.
func lastProgress(t *clusterpb.Task) *timestamppb.Timestamp {
	changes := []*timestamppb.Timestamp{t.GetDesiredAt(), t.GetStatus().GetAppliedAt(), t.GetStatus().GetAt()}
	return slices.MaxFunc(changes, func(a, b *timestamppb.Timestamp) int { return a.AsTime().Compare(b.AsTime()) })
}

// stopTimeout returns how long a task may take to drain its connections and to stop its containers one after another.
func stopTimeout(t *clusterpb.Task) time.Duration {
	timeout := spec.DrainTimeout(pod.Main(t.GetSpec())) + t.GetStopGrace().AsDuration()
	for _, c := range t.GetSpec().GetContainers() {
		timeout += spec.StopGracePeriod(c)
	}
	return timeout
}
