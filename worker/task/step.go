package task

import (
	"errors"
	"fmt"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
)

// action is a controller's next operation.
type action int

const (
	// rest does nothing until the assignment changes.
	rest action = iota
	// note only reports the next state.
	note
	// prepare creates the containers; start starts the first of them.
	prepare
	start
	// watch starts the remaining containers in order, and monitors all processes and checks.
	watch
	// stop drains the task, stops its process, and cleans up.
	stop
	// evict is like stop, but the node initiates the shutdown instead of the managers.
	evict
	// clean stops the sidecars of a task whose main process is gone, and frees its resources.
	clean
)

// exitError is the cause when the main process exits on its own.
type exitError struct{ executor.Exit }

func (e exitError) Error() string {
	switch {
	case e.NodeOOM:
		return fmt.Sprintf("exit status %d: OOM killed (the node ran out of memory)", e.Code)
	case e.OOMKilled:
		return fmt.Sprintf("exit status %d: OOM killed (memory limit reached)", e.Code)
	case e.Code == 0:
		return ""
	case e.Reason != "":
		return fmt.Sprintf("exit status %d: %s", e.Code, e.Reason)
	default:
		return fmt.Sprintf("exit status %d", e.Code)
	}
}

// unhealthyError is the cause when health checks fail.
type unhealthyError struct{ output string }

func (e unhealthyError) Error() string {
	if e.output == "" {
		return "unhealthy"
	}
	return "unhealthy: " + e.output
}

// containerError is the cause when a container fails while others may still be running. It wraps no error, so that a
// sidecar's exit is not mistaken for the exit of the task itself.
type containerError struct {
	reason string
	kind   clusterpb.TaskStatus_Failure
	code   clusterpb.TaskStatus_Reason
	// throttle is the throttleDelay of the original error.
	throttle time.Duration
}

// flatten keeps the text and the classification of err, but not its type.
func flatten(prefix string, err error) containerError {
	return containerError{prefix + err.Error(), failureOf(err), reasonOf(err), throttleDelay(err)}
}

func (e containerError) Error() string { return e.reason }

// startError is the cause when the process of a prepared task fails to start.
type startError struct{ error }

func (e startError) Unwrap() error { return e.error }

func isStartError(err error) bool { return errors.As(err, new(startError)) }

// step returns a task's next action, and the state to report once that action is done. Its inputs are the
// desired state, the last observed state, and the cause: an exit or failure since that state was observed,
// or nil.
func step(desired, observed clusterpb.TaskState, cause error) (action, clusterpb.TaskState) {
	switch {
	case lifecycle.Ended(observed):
		return clean, observed
	case desired >= lifecycle.Shutdown:
		return stepForStop(observed, cause)
	case cause != nil:
		return stepAfterCause(observed, cause)
	case observed < lifecycle.Accepted:
		return note, lifecycle.Accepted
	case observed == lifecycle.Accepted && desired >= lifecycle.Ready:
		return note, lifecycle.Preparing
	case observed == lifecycle.Preparing:
		return prepare, lifecycle.Ready
	case observed == lifecycle.Ready && desired == lifecycle.Running:
		return start, lifecycle.Starting
	case observed == lifecycle.Starting:
		return watch, lifecycle.Running
	case observed == lifecycle.Running:
		return watch, lifecycle.Running
	default:
		return rest, observed
	}
}

// stepForStop returns the step for a task that should stop.
func stepForStop(observed clusterpb.TaskState, cause error) (action, clusterpb.TaskState) {
	var exit exitError
	if observed < lifecycle.Starting || errors.As(cause, &exit) {
		return clean, lifecycle.Shutdown
	}
	return stop, lifecycle.Shutdown
}

// stepAfterCause returns the step for a task that has exited or failed although no stop was requested.
func stepAfterCause(observed clusterpb.TaskState, cause error) (action, clusterpb.TaskState) {
	var (
		exit      exitError
		healthErr unhealthyError
		late      startError
		part      containerError
	)
	switch {
	case errors.As(cause, &healthErr), errors.As(cause, &part) && observed >= lifecycle.Starting:
		return evict, lifecycle.Failed
	case succeeded(cause):
		return clean, lifecycle.Complete
	case errors.As(cause, &exit), errors.As(cause, &late), observed >= lifecycle.Starting:
		return clean, lifecycle.Failed
	default:
		return clean, lifecycle.Rejected
	}
}
