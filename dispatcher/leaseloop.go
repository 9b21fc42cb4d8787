package dispatcher

import (
	"context"
	"time"

	"github.com/muster/muster/dispatcher/lease"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/event"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// timerSlack is the longest delay of a timer in a process that is not overloaded.
const timerSlack = 10 * time.Millisecond

// leaseLoop marks nodes down when their lease expires, unless the leader itself has stalled.
func (t *term) leaseLoop(ctx context.Context) error {
	var warned, due time.Time
	for ctx.Err() == nil {
		if t.cfg.LastQuorum != nil {
			t.nodes.recordQuorum(t.cfg.LastQuorum())
		}
		now := time.Now()
		if stall := t.nodes.tick(now); stall > 0 && now.Sub(warned) > time.Minute {
			warned = now
			t.log.WarnContext(ctx, "the leader is overloaded, is partitioned or was suspended: no node is declared down until it recovers", "stall", stall.Round(time.Millisecond))
		}
		delay := lease.TickPeriod
		if now.Sub(due) <= timerSlack { // under load, a shorter sleep would hide the next delay from tick
			delay = wait.UntilTick(lease.TickPeriod)
		}
		if next, err := t.expire(ctx, now); err != nil {
			t.log.WarnContext(ctx, "failed to mark nodes down, will retry", "in", delay, "err", err)
		} else {
			delay = min(delay, time.Until(next))
		}
		due = time.Now().Add(delay)
		wait.Sleep(ctx, delay)
	}
	return nil
}

// expire marks the nodes with expired leases down and returns the time of the next check.
func (t *term) expire(ctx context.Context, now time.Time) (next time.Time, err error) {
	ids, silence, next := t.nodes.expired(now)
	if len(ids) == 0 {
		return next, nil
	}
	changes := make([]*raftpb.Change, 0, len(ids))
	for _, id := range ids {
		t.log.InfoContext(ctx, "node is down", "node", id)
		change := lost(id, silence, now)
		if feature.AutomaticFailover.In(t.cfg.Store.State().Cluster()) {
			t.nodes.describeAbsence(id, change.GetObserveNode().GetStatus())
		}
		changes = append(changes, change)
	}
	t.statuses.drop(ids)
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	if err := t.cfg.Store.Propose(event.ByComponent(ctx, "dispatcher"), changes...); err != nil {
		return next, err
	}
	t.nodes.removeDown(ids)
	return next, nil
}
