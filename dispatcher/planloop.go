package dispatcher

import (
	"context"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore"
)

// maxPlanDelay limits how long changes are delayed under load.
const maxPlanDelay = 20 * time.Millisecond

// planLoop computes a plan for each new state and wakes the affected sessions. When idle, it reacts
// immediately. Under load, it sleeps for as long as the last round took, which batches changes and
// leaves half the time for other work.
func (t *term) planLoop(ctx context.Context, sub *raftstore.Subscription) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.nodes.lowWaterDue:
		case <-sub.C:
		}
		start := time.Now()
		if refs := sub.Take(); len(refs) > 0 {
			st := t.cfg.Store.State()
			step := t.plan.Load().Next(st, st.Index, refs)
			t.plan.Store(step.Plan)
			t.nodes.spread(step, st)
		}
		t.nodes.raiseLowWaterMark(t.plan.Load().Index())
		if !wait.Sleep(ctx, min(time.Since(start), maxPlanDelay)) {
			return nil
		}
	}
}
