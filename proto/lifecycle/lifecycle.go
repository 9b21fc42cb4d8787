// Package lifecycle defines task and node states: their order, terminal states, legal transitions
// and meaning. Workers, managers, the state machine and the client all use these rules.
package lifecycle

import (
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Short names of the states, to keep rules readable.
const (
	New       = clusterpb.TaskState_TASK_STATE_NEW
	Pending   = clusterpb.TaskState_TASK_STATE_PENDING
	Assigned  = clusterpb.TaskState_TASK_STATE_ASSIGNED
	Accepted  = clusterpb.TaskState_TASK_STATE_ACCEPTED
	Preparing = clusterpb.TaskState_TASK_STATE_PREPARING
	Ready     = clusterpb.TaskState_TASK_STATE_READY
	Starting  = clusterpb.TaskState_TASK_STATE_STARTING
	Running   = clusterpb.TaskState_TASK_STATE_RUNNING
	Complete  = clusterpb.TaskState_TASK_STATE_COMPLETE
	Shutdown  = clusterpb.TaskState_TASK_STATE_SHUTDOWN
	Failed    = clusterpb.TaskState_TASK_STATE_FAILED
	Rejected  = clusterpb.TaskState_TASK_STATE_REJECTED
	Remove    = clusterpb.TaskState_TASK_STATE_REMOVE
	Orphaned  = clusterpb.TaskState_TASK_STATE_ORPHANED
)

// Ended reports whether the observed state s is terminal.
func Ended(s clusterpb.TaskState) bool { return s >= Complete }

// EndedByItself reports whether a task in the observed state s exited on its own, rather than
// because a manager stopped it or its node was lost. The restart policy applies to such tasks.
func EndedByItself(s clusterpb.TaskState) bool { return s == Complete || IsFailure(s) }

// IsFailure reports whether a task in the observed state s ended in failure.
func IsFailure(s clusterpb.TaskState) bool { return s == Failed || s == Rejected }

// Advances reports whether a task's observed state may change from the current state to the next one. The observed
// state never moves backward. A non-terminal state may be repeated, so that details such as the message, health and
// container can change.
func Advances(current, next clusterpb.TaskState) bool {
	if next == clusterpb.TaskState_TASK_STATE_UNSPECIFIED || next == Remove {
		return false
	}
	if Ended(current) {
		// A late report about a task of a lost node does not change its terminal state.
		return false
	}
	return next >= current
}

// Reportable reports whether a node may report this state for one of its tasks. Only managers may declare that
// a task was lost with its node, because such a task is replaced immediately, without the backoff of the
// restart policy.
func Reportable(s clusterpb.TaskState) bool {
	_, known := clusterpb.TaskState_name[int32(s)]
	return known && s >= Assigned && s != Remove && s != Orphaned
}

// Raises reports whether a task's desired state may change from the current state to the next one.
func Raises(current, next clusterpb.TaskState) bool { return next > current }

// Name returns the display name of a state: "running".
func Name(s clusterpb.TaskState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "TASK_STATE_"))
}

// Parse is the inverse of Name.
func Parse(name string) (clusterpb.TaskState, bool) {
	v, ok := clusterpb.TaskState_value["TASK_STATE_"+strings.ToUpper(name)]
	return clusterpb.TaskState(v), ok && v != 0
}
