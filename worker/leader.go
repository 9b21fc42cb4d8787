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

// reachesLeader implements task.Config.ReachesLeader. A daemon that the managers have only ever rejected keeps waiting
// instead of acting alone. It may run on a clone of a live node, whose tasks must not start a second time.
func (w *Worker) reachesLeader(ctx context.Context, taskID string) bool {
	for !w.commitsStatus(ctx, taskID) {
		if w.hadSession() || w.Refusal() == nil || !wait.Sleep(ctx, time.Second) {
			return false
		}
	}
	return true
}

// commitsStatus reports whether a leader commits the task's status once more. An open session proves nothing, because
// it takes seconds to notice a dead leader or a lost quorum.
func (w *Worker) commitsStatus(ctx context.Context, taskID string) bool {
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

// hasLeader reports whether the node has a session, and has applied its assignments. Unlike reachesLeader, it costs no
// write, and is wrong for the few seconds until a broken session times out.
func (w *Worker) hasLeader() bool { return w.hasSession() && w.assigned.Load() }

func (w *Worker) isLeaderless() bool {
	if w.hadSession() {
		return w.DisconnectedFor() >= electionTimeout
	}
	return w.DisconnectedFor() >= bootTimeout
}

func (w *Worker) hadSession() bool {
	select {
	case <-w.session.closed:
		return true
	default:
		return false
	}
}
