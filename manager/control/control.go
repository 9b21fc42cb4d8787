package control

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Store is the part of the replicated store that a controller uses.
type Store interface {
	State() *state.State
	Subscribe() *raftstore.Subscription
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Controller reconciles objects with their desired state. Each unit of work is identified by a key.
type Controller struct {
	Name string

	// Keys returns every key of a state, for the initial sync.
	Keys func(*state.State) []string

	// KeysOf maps a changed object to the keys that it affects.
	KeysOf func(*state.State, state.Ref) []string

	// Plan computes changes. It must do no I/O, and must take the current time only from the "now" argument. If it
	// returns a delay, Plan is called again after that delay, even if nothing changes.
	Plan func(s *state.State, key string, now time.Time) (changes []*raftpb.Change, again time.Duration)

	// Observe is optional. It receives each state that Plan may be called with, as a difference from the previous one.
	// It may maintain a cache for Plan, which must decide the same without it.
	Observe func(Delta)

	backlog atomic.Int64
}

// Backlog returns the number of keys that the controller is processing. Between turns, it returns the
// number of keys that await a retry or the next turn. It may be called while the controller runs.
func (c *Controller) Backlog() int { return int(c.backlog.Load()) }

// Run reconciles the controllers' keys until ctx is done, and then returns nil. The caller cancels ctx
// when leadership ends. The controllers take turns in the given order, and each sees a state that includes the previous
// controller's proposals. Failed proposals are retried with backoff. A panic in a plan is a bug and ends the run with
// an error.
func Run(ctx context.Context, store Store, log *slog.Logger, controllers ...*Controller) error {
	sub := store.Subscribe()
	defer sub.Close()

	loops := make([]*loop, len(controllers))
	for i, c := range controllers {
		loops[i] = newLoop(c, store, log)
		for _, k := range c.Keys(store.State()) {
			loops[i].workQueue.add(k, time.Time{})
		}
	}

	seen := state.NewState()
	catchUp := func() *state.State {
		st, refs := sub.TakeState()
		observe(controllers, seen, st, refs)
		queueChangedKeys(loops, st, refs)
		seen = st
		return st
	}
	for {
		for _, l := range loops {
			if err := l.turn(ctx, catchUp); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(untilDue(loops)):
		case <-sub.C:
		}
	}
}

// observe passes the difference between two states to the controllers that keep a cache.
func observe(controllers []*Controller, before, after *state.State, refs map[state.Ref]struct{}) {
	delta := sync.OnceValue(func() Delta { return NewDelta(before, after, refs) })
	for _, c := range controllers {
		if c.Observe != nil {
			c.Observe(delta())
		}
	}
}

// queueChangedKeys queues the keys that the changed objects affect.
func queueChangedKeys(loops []*loop, st *state.State, refs map[state.Ref]struct{}) {
	for ref := range refs {
		for _, l := range loops {
			for _, k := range l.KeysOf(st, ref) {
				l.workQueue.add(k, time.Time{})
			}
		}
	}
}

// untilDue returns how long until the earliest key is due.
func untilDue(loops []*loop) time.Duration {
	next := time.Hour
	now := time.Now()
	for _, l := range loops {
		next = min(next, l.workQueue.wait(now))
	}
	return next
}
