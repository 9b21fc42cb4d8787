package converge

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Verdict is the result of evaluating a view of a service during a wait.
type Verdict int

// Verdicts. All but Waiting end the wait.
const (
	Waiting Verdict = iota
	// Converged: the service has been in its desired state for the entire monitor period.
	Converged
	// RolledBack: the service is back at an earlier spec, because the update failed or a user rolled it back.
	RolledBack
	// Paused: the update or rollback stopped and waits for the user.
	Paused
	// Canary: the new tasks run alongside the old ones and wait for promotion.
	Canary
	// Flawed: the update or rollback finished with failed slots or clearly more errors, or a job run timed out or has no
	// result to report.
	Flawed
	// Ended: tasks exited, and the restart policy does not restart them.
	Ended
	// Removed: the service is gone.
	Removed
	// Superseded: another change replaced the requested spec or replica count, or paused or resumed the service.
	Superseded
)

// Report is a human-readable summary of a view of a service.
type Report struct {
	Verdict Verdict
	// Desired is the desired number of slots. Running is how many of them run the desired spec.
	Running, Desired int
	// Global is set if the service has one slot per eligible node.
	Global bool
	// Job is set if the service is a job. For a job, Completed counts the completed slots and Running
	// counts the slots in progress.
	Job       bool
	Completed int
	// Pending is set if the run has not started: it waits for its scheduled time or for an earlier run to finish.
	Pending bool
	// Idle is set if no task is desired, so there is no progress to show. Message gives the reason.
	Idle bool
	// Before is the number of slots in which a task from before the change is still serving. These slots are not
	// counted in Running.
	Before int
	// Phase is the state of the rollout, and Message is its status message.
	Phase   clusterpb.UpdateStatus_State
	Message string
	// Earlier is set if the rollout had stopped before the command, and its result is not the command's result.
	Earlier bool
	// Traffic is the result of the rollout's traffic check, or nil.
	Traffic *clusterpb.TrafficVerdict
	// BakeEndsAt is when the rollout's bake time ends. It is zero unless the rollout is baking.
	BakeEndsAt time.Time
	// Slots are the service's slots by number, then its canaries.
	Slots []Slot
	// Failure is the task that explains why the rollout is not progressing. Its TaskID is empty if no task failed.
	Failure Failure
	// Headway grows as the rollout progresses within its phase. It distinguishes a slow rollout from
	// a stuck one.
	Headway int
	// Unrouted is set if the wait for all nodes to route to the current tasks timed out.
	Unrouted bool
	// Again is the delay after which the verdict may change without any event. 0 means never.
	Again time.Duration
}

// Slot is the status of one slot.
type Slot struct {
	// Name is the slot's number or, for a global service, the node's short ID.
	Name   string
	Canary bool
	// TaskID is the task that fills the slot; empty when there is none yet.
	TaskID, NodeID string
	State          clusterpb.TaskState
	// Reason explains why the task is not running yet, or describes the task's current activity.
	Reason string
	// Activity is like Reason, but omits the causes of failures.
	Activity string
	// Draining is set if the task is prepared, and waits for the slot's previous task to stop.
	Draining bool
	// SilentPorts are the TCP ports that get connections, if the task is running but listens on none of them. They are
	// formatted as "80/tcp, 443/tcp".
	SilentPorts string
	// Restarts is the number of the task's restarts in place.
	Restarts uint32
	// Done is set if the slot needs no more waiting.
	Done bool
	// Before is set if a task from before the change is serving in the slot.
	Before bool
	// Deferred is set if the slot had no node before the rollout and still has none. The tracker does not wait for
	// such a slot.
	Deferred bool
	// Unplaced is set if the task could start, but has no suitable node.
	Unplaced bool

	number uint32
	// awaitsNextRun is set between two runs of a periodic service.
	awaitsNextRun bool
}

// Failure is a task that failed.
type Failure struct {
	TaskID, NodeID string
	Slot           string
	Err            string
	// Status is the exit status of its process; 0 when that is not known.
	Status int
}
