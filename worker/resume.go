package worker

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/dispatch/taskhash"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/task"
)

// taskHashes returns the value of Register.task_hashes. It omits the tasks that were loaded from disk, so that the
// leader sends them again. The copies on disk may have been written by an older release. It also omits a task if its
// assignment and its local status disagree on whether the task has ended.
func (h *desiredState) taskHashes(observed map[string]task.Snapshot) (hashes []uint64) {
	if h.index == 0 {
		return nil
	}
	for id, a := range h.tasks {
		status := observed[id].Status
		outdated := lifecycle.Ended(status.GetState()) != lifecycle.Ended(a.GetTask().GetStatus().GetState())
		if hash, ok := taskhash.Of(a.GetTask(), status); ok && !outdated {
			hashes = append(hashes, hash)
		}
	}
	return hashes
}

// addKeptTasks completes a full set with this node's copies of the tasks that the leader listed only by ID.
func (h *desiredState) addKeptTasks(a *dispatchpb.Assignments) error {
	for _, id := range a.GetKeptTasks() {
		if h.tasks[id] == nil {
			return fmt.Errorf("the assignments list task %s as unchanged, but this node no longer has it: %w", id, errdefs.ErrFailedPrecondition)
		}
		a.Tasks = append(a.Tasks, h.tasks[id])
	}
	return nil
}
