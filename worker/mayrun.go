package worker

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

// runtimeListTimeout is how long the runtime may take to list its containers, before the host's evidence is used instead.
const runtimeListTimeout = 10 * time.Second

// hostLister is an executor that can rule out processes without its runtime. A node whose runtime is broken can then still
// arm its leases, which the failover of its volumes requires.
type hostLister interface {
	// MayRun returns a superset of the tasks that have a process.
	MayRun() (taskIDs []string, err error)
}

// listRunning lists the node's containers. If the runtime does not respond, each task that may have a process counts as running.
func listRunning(ctx context.Context, x executor.Executor) ([]executor.Found, error) {
	host, ok := x.(hostLister)
	if !ok {
		return x.List(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeListTimeout)
	defer cancel()
	if found, err := x.List(ctx); err == nil {
		return found, nil
	}
	ids, err := host.MayRun()
	found := make([]executor.Found, len(ids))
	for i, id := range ids {
		found[i] = executor.Found{TaskID: id, Running: true}
	}
	return found, err
}

// hasEndedWithoutProcess reports whether a task will never have a process again, even if the runtime cannot release it.
func hasEndedWithoutProcess(x executor.Executor, t task.Snapshot) bool {
	host, ok := x.(hostLister)
	if !ok || !lifecycle.Ended(t.Status.GetState()) {
		return false
	}
	ids, err := host.MayRun()
	return err == nil && !slices.Contains(ids, t.Task.GetId())
}
