package control

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/event"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxChanges and maxBytes limit one command. A larger log entry would delay the heartbeats behind
	// it.
	maxChanges = 1000
	maxBytes   = 1 << 20

	// A controller stops planning and yields after minTurn, even if it has not made a batch of changes. While a backlog
	// remains, the limit doubles up to maxTurn, because each round costs a message to every node, however few tasks it
	// carries.
	minTurn = 5 * time.Second
	maxTurn = 20 * time.Second

	minRetry = 100 * time.Millisecond
	maxRetry = 10 * time.Second

	// proposeTimeout limits the wait for one commit.
	proposeTimeout = 30 * time.Second

	// After a slow plan, the key is not planned again for cooldownFactor times the plan's duration, so
	// that no controller saturates a CPU.
	cooldownFactor = 3
	longPlan       = 2 * time.Millisecond
)

// loop is the running state of one controller.
type loop struct {
	*Controller
	store     Store
	log       *slog.Logger
	workQueue *workQueue
	retry     map[string]time.Duration
	// rejected holds the keys that were part of a rejected command. They are proposed individually, so that one bad key
	// cannot block the other keys for long.
	rejected map[string]bool
	// large holds the keys whose next plan is probably large: the last one did not fit into its turn, or has filled it.
	large map[string]bool
	// exceeded is the time limit of the last turn if that turn left keys unplanned, and 0 otherwise.
	exceeded time.Duration
}

func newLoop(c *Controller, store Store, log *slog.Logger) *loop {
	return &loop{
		Controller: c, store: store, log: log.With("controller", c.Name),
		workQueue: newWorkQueue(), retry: make(map[string]time.Duration), rejected: make(map[string]bool), large: make(map[string]bool),
	}
}

// turn plans the due keys and proposes the resulting changes. Small plans and large plans each get one batch of changes,
// so that neither waits for the other. The remaining keys are first in the next turn. catchUp returns the latest state.
func (l *loop) turn(ctx context.Context, catchUp func() *state.State) error {
	batch, st := new(batch), catchUp()
	due := byPriority(st, l.workQueue.take(time.Now()))
	l.backlog.Store(int64(max(len(due), len(l.retry))))
	defer func() { l.backlog.Store(int64(max(len(l.workQueue.ready), len(l.retry)))) }()
	limit := wait.Double(l.exceeded, minTurn, maxTurn)
	l.exceeded = 0
	deadline, size := time.Now().Add(limit), clustersize.Batch(state.NodeCount(st))
	left := room{small: size, large: size}
	var postponed []string
	for _, key := range due {
		if time.Now().After(deadline) {
			l.exceeded = limit
		}
		if l.exceeded > 0 || *left.of(l.large[key]) <= 0 {
			postponed = append(postponed, key)
			continue
		}
		if l.rejected[key] {
			l.flush(ctx, batch)
			st = catchUp()
		}
		changes, err := l.planKey(st, key)
		if err != nil {
			return err
		}
		large := len(changes) > clustersize.SmallPlan
		if large && left.large <= 0 {
			l.large[key] = true
			postponed = append(postponed, key)
			continue
		}
		*left.of(large) -= len(changes)
		if len(changes) >= size {
			l.large[key] = true
		} else {
			delete(l.large, key)
		}
		if len(changes) == 0 {
			l.settled(key)
			continue
		}
		batch.add(key, changes)
		if batch.full() || l.rejected[key] {
			l.flush(ctx, batch)
			st = catchUp()
		}
		if ctx.Err() != nil {
			return nil // canceled
		}
	}
	l.flush(ctx, batch)
	l.workQueue.putBack(postponed)
	return nil
}

// room is the number of changes that small and large plans may still make in a turn.
type room struct{ small, large int }

func (r *room) of(large bool) *int {
	if large {
		return &r.large
	}
	return &r.small
}

// byPriority sorts the keys that are services by their priority. Otherwise the tasks of a low priority could be created
// first, and take the capacity that others need.
func byPriority(s *state.State, keys []string) []string {
	priority := func(key string) int32 {
		svc, _ := s.Service(key)
		return svc.GetSpec().GetPriority()
	}
	slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(priority(b), priority(a)) })
	return keys
}

// planKey plans a key, and schedules its next plan.
func (l *loop) planKey(s *state.State, key string) ([]*raftpb.Change, error) {
	start := time.Now()
	changes, again, err := l.plan(s, key, start)
	if took := time.Since(start); took > longPlan {
		l.workQueue.pause(key, time.Now().Add(cooldownFactor*took))
	}
	if again > 0 {
		l.workQueue.add(key, start.Add(again))
	}
	return changes, err
}

// flush proposes a batch and empties it. Failed keys are retried after a backoff.
func (l *loop) flush(ctx context.Context, b *batch) {
	defer b.reset()
	for _, part := range b.parts() {
		err := l.propose(ctx, part)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.failed(ctx, b.keys, err)
			return
		}
	}
	for _, key := range b.keys {
		l.settled(key)
	}
}

func (l *loop) propose(ctx context.Context, changes []*raftpb.Change) error {
	ctx, cancel := context.WithTimeoutCause(ctx, proposeTimeout, fmt.Errorf("no commit within %s", proposeTimeout))
	defer cancel()
	return l.store.Propose(event.ByComponent(ctx, l.Name), changes...)
}

func (l *loop) settled(key string) {
	delete(l.retry, key)
	delete(l.rejected, key)
}

func (l *loop) failed(ctx context.Context, keys []string, err error) {
	rejected := len(keys) > 1 && !errdefs.IsUnavailable(err) && !errdefs.IsDeadlineExceeded(err)
	for _, key := range keys {
		if rejected {
			l.rejected[key] = true
		}
		delay := wait.Double(l.retry[key], minRetry, maxRetry)
		l.retry[key] = delay
		l.workQueue.add(key, time.Now().Add(delay))
		l.log.WarnContext(ctx, "will retry", "key", key, "in", delay, "err", err)
	}
}

// batch collects the changes of several keys.
type batch struct {
	keys    []string
	changes []*raftpb.Change
	bytes   int
}

func (b *batch) add(key string, changes []*raftpb.Change) {
	b.keys = append(b.keys, key)
	b.changes = append(b.changes, changes...)
	for _, c := range changes {
		b.bytes += proto.Size(c)
	}
}

func (b *batch) full() bool { return len(b.changes) >= maxChanges || b.bytes >= maxBytes }

func (b *batch) reset() { *b = batch{} }

// parts splits the changes into commands of limited size, in order.
func (b *batch) parts() (parts [][]*raftpb.Change) {
	if b.bytes <= maxBytes {
		return slices.Collect(slices.Chunk(b.changes, maxChanges))
	}
	start, size := 0, 0
	for i, c := range b.changes {
		n := proto.Size(c)
		if i > start && (i-start >= maxChanges || size+n > maxBytes) {
			parts = append(parts, b.changes[start:i])
			start, size = i, 0
		}
		size += n
	}
	if start < len(b.changes) {
		parts = append(parts, b.changes[start:])
	}
	return parts
}
