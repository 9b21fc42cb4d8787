package dispatcher

import (
	"context"
	"runtime"
	"time"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/wait"
)

// broadcast requests a round of updates to all nodes, for a change of the given size.
func (t *term) broadcast(bytes int) {
	t.broadcastBytes.Add(int64(bytes))
	t.broadcastDue.Notify()
}

// broadcastLoop wakes all sessions in rounds. A session sends the latest plan, and every round has the same order. A plan
// that appears during a round therefore reaches all nodes within the duration of one round.
func (t *term) broadcastLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.broadcastDue:
		}
		sessions := t.nodes.sorted()
		bytes := t.broadcastBytes.Swap(0)
		wakeGradually(ctx, sessions, clustersize.BroadcastWindow(len(sessions), int(bytes)))
	}
}

// wakeGradually wakes sessions in small groups. Thousands of runnable goroutines would delay raft's heartbeats. The
// changes that accumulate meanwhile reach each node in one message.
func wakeGradually(ctx context.Context, sessions []*session, window time.Duration) {
	start := time.Now()
	for i, s := range sessions {
		if i > 0 && i%clustersize.UpdateBurst == 0 {
			runtime.Gosched() // yield even if the loop is behind schedule and therefore does not sleep
			wait.Sleep(ctx, window*time.Duration(i)/time.Duration(len(sessions))-time.Since(start))
		}
		s.update.Notify()
	}
}
