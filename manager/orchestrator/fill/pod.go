package fill

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// reconnectGrace is how long a new leader waits before it evicts the pods of a node that was already down. The node may
// have returned while there was no leader to record that.
const reconnectGrace = time.Minute

// outlastsOutages reports whether a task gets no replacement during the first minutes in which its node is down.
func (p planner) outlastsOutages(task *clusterpb.TaskSpec) bool {
	return pod.IsKubernetes(task) || slot.RunsOnce(p.svc)
}

// reasonToEvict returns why such a task must stop now, whether or not it gets a replacement, or "".
func (p planner) reasonToEvict(t *clusterpb.Task) string {
	if !p.outlastsOutages(t.GetSpec()) || !lifecycle.Wanted(t) {
		return ""
	}
	if reason := p.expired(t); reason != "" && !p.awaitsReplacement(t, reason) {
		return reason
	}
	if !kubepod.IsBare(p.svc) && !spec.IsJob(p.svc.GetSpec()) {
		return ""
	}
	id := cmp.Or(t.GetNodeId(), t.GetMoveTo())
	if _, exists := p.nodes.Node(id); id != "" && !exists {
		return "its node was removed"
	}
	return p.reasonToLeave(t)
}

// expired returns why a pod's time on its node is over, or "".
func (p planner) expired(t *clusterpb.Task) string {
	if at, reason := p.expiry(t); !at.After(p.now) {
		return reason
	}
	return ""
}

// awaitsReplacement reports whether a pod that has expired for a reason is stopped only once its replacement serves.
func (p planner) awaitsReplacement(t *clusterpb.Task, reason string) bool {
	getsReplacement := takeover.IsStateless(p.svc, t) && !p.svc.GetSpec().GetOrphaned()
	return reason == kubepod.NodeDown && getsReplacement && p.isStranded(t)
}

func (p planner) expiry(t *clusterpb.Task) (at time.Time, reason string) {
	n, ok := p.nodes.Node(t.GetNodeId())
	if !ok || !lifecycle.Wanted(t) {
		return at, ""
	}
	at, reason = kubepod.Expiry(p.svc, t, n)
	if reason == kubepod.NodeDown && kubepod.IsBare(p.svc) && p.survivesShutdown(t) {
		return at, "" // nothing would replace the Pod
	}
	if earliest := p.elected.Add(reconnectGrace); reason == kubepod.NodeDown && n.GetStatus().GetSince().AsTime().Before(p.elected) && at.Before(earliest) {
		at = earliest
	}
	return at, reason
}

// survivesShutdown reports whether a pod stays on a node that is shutting down or has shut down. A drain takes
// precedence.
func (p planner) survivesShutdown(t *clusterpb.Task) bool {
	n, _ := p.nodes.Node(t.GetNodeId())
	return p.haltsPods && n.GetDescription().GetStopping() && n.GetSpec().GetAvailability() != clusterpb.NodeSpec_AVAILABILITY_DRAIN &&
		kubepod.SurvivesShutdown(t)
}

// waitsForNode reports whether a pod keeps its slot although its node is down. A Deployment's new pod does not while
// the rollout depends on it.
func (p planner) waitsForNode(t *clusterpb.Task, s slot.Slot) bool {
	if n, _ := p.nodes.Node(t.GetNodeId()); !lifecycle.Down(n) || !p.outlastsOutages(t.GetSpec()) || p.reasonToLeave(t) != "" {
		return false
	}
	if p.expired(t) != "" || p.hasLiveDuplicate(t, s) {
		return false
	}
	if kubepod.IsBare(p.svc) || spec.IsOrdered(p.svc.GetSpec()) || rollout.IsOver(p.svc.GetUpdate().GetState()) {
		return true
	}
	progress := rollout.Progress(p.svc.GetUpdate(), t.GetSlot())
	return progress == nil || progress.GetDoneAt() != nil || p.dates.OutOfDate(t)
}

// hasLiveDuplicate reports whether a stateless task shares its slot with a task of its version on a node that is up.
func (p planner) hasLiveDuplicate(t *clusterpb.Task, s slot.Slot) bool {
	return takeover.IsStateless(p.svc, t) && slices.ContainsFunc(s.Wanted(), func(other *clusterpb.Task) bool {
		return hasNode(other) && slot.Lost(other, p.nodes.Node) == "" && p.isSameVersion(other, t)
	})
}

// retryJobPod refills a slot of a Kubernetes Job. The next pod is created only when it may start, because losing a
// waiting pod would count as another failure.
func (p planner) retryJobPod(s slot.Slot) []*raftpb.Change {
	last := s.Newest()
	attempt := kubepod.AttemptOf(p.svc, last)
	if attempt.Final {
		return finish(s, "")
	}
	undecided := kubepod.Terminated(last) && !attempt.Failed
	if undecided || p.backoffLeft(last) > 0 || s.LastToStop(p.nodes.Node) != nil {
		return nil
	}
	t := slot.Current(p.svc).Successor(p.id(), s, last, p.now)
	t.Restarted = attempt.Failures
	if attempt.Failed {
		t.Attempt = last.GetAttempt() + 1
	}
	return []*raftpb.Change{state.CreateTask(t)}
}

// backoffLeft returns the time until a Job's pod may be replaced. It is not positive if there is no delay.
func (p planner) backoffLeft(t *clusterpb.Task) time.Duration {
	if !kubepod.IsJob(p.svc) || !kubepod.AttemptOf(p.svc, t).Failed {
		return 0
	}
	policy := t.GetSpec().GetRestart()
	failedAt := slices.MaxFunc([]time.Time{slot.EndedAt(t), t.GetDesiredAt().AsTime()}, time.Time.Compare)
	return failedAt.Add(wait.Delay(spec.RestartDelay(policy), spec.RestartMaxDelay(policy), t.GetAttempt()+1)).Sub(p.now)
}

// nextPodTimer returns the delay until a pod expires or a Job's backoff ends, or 0.
func (p planner) nextPodTimer(tasks []*clusterpb.Task) (again time.Duration) {
	if !p.outlastsOutages(p.svc.GetSpec().GetTask()) {
		return 0
	}
	for _, t := range tasks {
		if at, reason := p.expiry(t); reason != "" {
			again = sooner(again, at.Sub(p.now))
		}
		again = sooner(again, p.backoffLeft(t))
	}
	return again
}
