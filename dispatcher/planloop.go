package dispatcher

import (
	"context"
	"runtime"
	"time"

	"github.com/muster/muster/internal/clustersize"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore"
)

// maxPlanDelay limits how long changes are delayed under load.
const maxPlanDelay = 20 * time.Millisecond

// planLoop computes a plan for each new state and wakes the affected sessions. When idle, it reacts
// immediately. Under load, it sleeps for as long as the last round took, but at most maxPlanDelay. This batches changes
// and leaves time for other work.
func (t *term) planLoop(ctx context.Context, sub *raftstore.Subscription) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-sub.C:
		}
		start := time.Now()
		var affected []*session
		var window time.Duration
		// Read the state and the list of changed objects together. The plan compares only the listed objects, so it
		// would miss changes if the state were newer than the list.
		if st, refs := sub.TakeState(); len(refs) > 0 && st.Index >= t.plan.Load().Index() {
			step := t.plan.Load().Next(st, st.Index, refs)
			t.plan.Store(step.Plan)
			affected = t.nodes.spread(step, st)
			window = clustersize.BroadcastWindow(len(affected), step.MeshBytes(t.nodes.acceptPatches()))
		}
		t.nodes.lowWaterDue.Notify()
		took := time.Since(start)
		wakeGradually(ctx, affected, window)
		if !wait.Sleep(ctx, min(took, maxPlanDelay)) {
			return nil
		}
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
		s.wake.Notify()
	}
}
