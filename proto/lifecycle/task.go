package lifecycle

import (
	"cmp"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// StoppedByUser is the value of Task.DesiredReason for a task that was stopped with StopTask.
const StoppedByUser = "stopped by a user"

// Wanted reports whether the task should run now or later: it is not being stopped and has not
// ended.
func Wanted(t *clusterpb.Task) bool {
	return t.GetDesired() <= Running && !Ended(t.GetStatus().GetState())
}

// Serving reports whether the task accepts connections: it is running, ready and not being stopped.
func Serving(t *clusterpb.Task) bool {
	return t.GetDesired() == Running && t.GetStatus().GetState() == Running && !t.GetStatus().GetUnready()
}

// CountsAsRunning reports whether a task on node n is among the running replicas that
// are shown for its service.
func CountsAsRunning(t *clusterpb.Task, n *clusterpb.Node) bool {
	return Serving(t) && !t.GetCanary() && !Down(n)
}

// Unready reports whether the task has served traffic before and should keep running, but currently
// accepts no connections.
func Unready(t *clusterpb.Task) bool {
	return t.GetDesired() == Running && t.GetStatus().GetState() == Running && t.GetStatus().GetUnready()
}

// TakesConnections reports whether a task accepts connections on its node n, which may be nil. The result is
// false as soon as the task is reported unhealthy, even before the task is stopped and marked failed.
func TakesConnections(t *clusterpb.Task, n *clusterpb.Node) bool {
	return Serving(t) && t.GetStatus().GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY && n != nil && !Down(n)
}

// Asked reports whether a stop was requested before the task was observed to end. For example, the managers request a
// stop because the task's node was lost. The node later reconnects and reports that the task is gone. Asked is true for
// that task.
func Asked(t *clusterpb.Task) bool {
	return t.GetDesired() > Running && t.GetDesiredAt().AsTime().Before(t.GetStatus().GetAppliedAt().AsTime())
}

// GivenUp reports whether the managers have stopped restarting a slot: its newest task stays ended
// and gets no replacement.
func GivenUp(t *clusterpb.Task) bool {
	return EndedByItself(t.GetStatus().GetState()) && t.GetDesired() == Shutdown && !Asked(t)
}

// NewestFirst orders the tasks of a slot by creation time. Each task gets a later time than its
// predecessors, even across leader changes.
func NewestFirst(a, b *clusterpb.Task) int {
	return cmp.Or(
		b.GetCreatedAt().AsTime().Compare(a.GetCreatedAt().AsTime()),
		cmp.Compare(a.GetId(), b.GetId()),
	)
}

// ReasonOf returns the reason code of a status. Before state format 3, a status has no reason code. ReasonOf then
// infers the code from the error texts that release 08fe4ff7 produces.
func ReasonOf(s *clusterpb.TaskStatus) clusterpb.TaskStatus_Reason {
	switch {
	case s.GetReason() != clusterpb.TaskStatus_REASON_UNSPECIFIED:
	case s.GetState() == Pending && strings.HasPrefix(s.GetErr(), "no suitable node"):
		return clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE
	case s.GetFailure() == clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE && strings.Contains(s.GetErr(), "429 Too Many Requests"):
		return clusterpb.TaskStatus_REASON_RATE_LIMITED
	}
	return s.GetReason()
}
