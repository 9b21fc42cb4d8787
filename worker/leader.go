package worker

import (
	"context"
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	// electionTimeout is how long a node is without a session before it acts without a leader. Before the daemon's
	// first session, bootTimeout applies instead, because the network and the managers may still be starting.
	electionTimeout, bootTimeout = 5 * time.Second, 15 * time.Second
	// recordTimeout limits the wait for a leader that keeps the session open but commits nothing.
	recordTimeout = 15 * time.Second
)

// reachesLeader implements task.Config.ReachesLeader. An open session proves nothing, because it takes seconds to
// notice a dead leader or a lost quorum. The leader therefore has to commit the task's status once more.
func (w *Worker) reachesLeader(ctx context.Context, taskID string) bool {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	w.reports.Restate(taskID, w.tasks.snapshot(taskID).Status)
	for delays := wait.Exact(time.Millisecond, 100*time.Millisecond); w.reports.Has(taskID) || !w.assigned.Load(); {
		if w.isLeaderless() || !wait.Sleep(ctx, delays.Next()) {
			return false
		}
	}
	return true
}

func (w *Worker) isLeaderless() bool {
	select {
	case <-w.session.closed:
		return w.DisconnectedFor() >= electionTimeout
	default:
		return w.DisconnectedFor() >= bootTimeout
	}
}
