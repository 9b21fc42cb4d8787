package plan

import (
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// isHistory reports whether a task is missing, or has ended and should not run. Such a task affects no other node.
func isHistory(t *clusterpb.Task) bool {
	return t == nil || lifecycle.Ended(t.GetStatus().GetState()) && t.GetDesired() > lifecycle.Running
}

// currentView is a View whose TasksOf omits the task history. The entries of a service take several passes over its
// tasks, and the history is usually four times as large as the rest.
type currentView struct {
	View

	byService map[string][]*clusterpb.Task
}

func withoutHistory(v View) currentView {
	return currentView{v, make(map[string][]*clusterpb.Task)}
}

// TasksOf implements View.
func (v currentView) TasksOf(serviceID string) iter.Seq[*clusterpb.Task] {
	tasks, known := v.byService[serviceID]
	if !known {
		tasks = slices.DeleteFunc(slices.Collect(v.View.TasksOf(serviceID)), isHistory)
		v.byService[serviceID] = tasks
	}
	return slices.Values(tasks)
}
