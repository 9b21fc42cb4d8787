// Package job runs the leader's slow work, such as backups, restores and notifications.
//
// A controller's plan returns changes to the state. A plan of this package returns jobs: calls to nodes or to other
// servers, which may take hours and record their own outcome. A plan is a pure function of the state, so the next leader
// continues where this one stopped. The [Runner] supplies the timers, retries, locks and limits.
package job

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// longestSleep is the maximum duration of one wait, because timers ignore jumps of the wall clock.
	longestSleep = time.Minute
	// retryDelay suits a failed write to the state: a leader without a quorum soon steps down.
	retryDelay = 5 * time.Second
	// idleFactor is the minimum ratio of the time between two plans to the duration of one.
	idleFactor = 20
)

// Job is work that a state requires. It runs again for as long as plans return it.
type Job struct {
	// Queue names the jobs that run one at a time. The first one in the plan that is due runs next.
	Queue string
	Due   time.Time
	// Version is for work that the state does not record. If it is set, the job succeeds only once for each value.
	Version string
	// Retry pauses the queue after an error. The queue continues the delays of its first failed job. The default is 5 s.
	Retry *wait.Backoff
	Run   func(context.Context) error
}

// Plan returns the jobs that a state requires. It is called when an input has changed, when a job has ended or is due,
// and after again, unless that is 0.
type Plan func(*state.State) (jobs []Job, again time.Duration)

// Store is the part of the replicated state that a runner uses.
type Store interface {
	State() *state.State
	SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	VerifyLeader(ctx context.Context) error
}

// Runner runs the jobs of one plan. Requests share its locks and limits with those jobs.
type Runner struct {
	store  Store
	inputs []state.Kind
	log    *slog.Logger
	locks  keylock.Locks
}

// NewRunner returns a runner for a plan that reads the given kinds of objects.
func NewRunner(store Store, log *slog.Logger, inputs ...state.Kind) *Runner {
	return &Runner{store: store, inputs: inputs, log: log}
}

func (r *Runner) subscribe() *raftstore.Subscription {
	return r.store.SubscribeTo(func(ref state.Ref) bool { return slices.Contains(r.inputs, ref.Kind) })
}

// Lead runs the jobs of a plan. It returns when the term and all jobs have ended.
func (r *Runner) Lead(term context.Context, plan Plan) {
	changed := r.subscribe()
	defer changed.Close()
	l := &loop{Runner: r, plan: plan, ended: wait.NewSignal(), queues: make(map[string]queue)}
	defer l.running.Wait()
	for term.Err() == nil {
		changed.Take()
		started := time.Now()
		again := l.startDue(term, started)
		wait.Sleep(term, min(idleFactor*time.Since(started), longestSleep))
		l.await(term, changed, started, again)
	}
}

// loop is the memory of one term.
type loop struct {
	*Runner

	plan    Plan
	running sync.WaitGroup
	ended   wait.Signal

	mu     sync.Mutex
	queues map[string]queue // without zero values
}

type queue struct {
	busy      bool
	delays    *wait.Backoff
	succeeded string // the version of the last job, unless it has failed
}

// await returns when the next plan is due. A long wait follows the wall clock.
func (l *loop) await(ctx context.Context, changed *raftstore.Subscription, planned time.Time, again time.Duration) {
	for left := again - time.Since(planned); ; left = again - time.Since(planned.Round(0)) {
		var timer <-chan time.Time
		if again > 0 {
			timer = time.After(min(left, longestSleep))
		}
		select {
		case <-ctx.Done():
		case <-changed.C:
		case <-l.ended:
		case <-timer:
			if left > longestSleep {
				continue
			}
		}
		return
	}
}

// startDue plans, and returns the time until the next plan, or 0. It reads the state under the lock, so the plan
// includes the outcomes of all jobs that have left their queues.
func (l *loop) startDue(ctx context.Context, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	jobs, again := l.plan(l.store.State())
	for _, j := range jobs {
		switch q, left := l.queues[j.Queue], j.Due.Sub(now); {
		case left > 0:
			again = min(cmp.Or(again, left), left)
		case !q.busy && (j.Version == "" || j.Version != q.succeeded):
			l.queues[j.Queue] = queue{busy: true}
			l.running.Go(func() { l.release(j.Queue, l.run(ctx, j, q.delays)) })
		}
	}
	return again
}

// run runs a job, waits for its retry delay if it fails, and returns the new state of its queue.
func (l *loop) run(ctx context.Context, j Job, delays *wait.Backoff) queue {
	err := j.Run(ctx)
	if err == nil || ctx.Err() != nil {
		return queue{delays: delays, succeeded: j.Version}
	}
	l.log.InfoContext(ctx, "a job has not completed: will retry", "queue", j.Queue, "err", err)
	delays = cmp.Or(delays, j.Retry, wait.Exact(retryDelay, retryDelay))
	wait.Sleep(ctx, delays.Next())
	return queue{delays: delays}
}

func (l *loop) release(name string, q queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queues[name] = q
	if q == (queue{}) {
		delete(l.queues, name)
	}
	l.ended.Notify()
}

// While returns a context that is canceled with the error of check, which is called now and whenever an input changes.
func (r *Runner) While(ctx context.Context, check func(*state.State) error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	changed := r.subscribe()
	recheck := func() {
		changed.Take()
		if err := check(r.store.State()); err != nil {
			cancel(err)
		}
	}
	recheck()
	go func() {
		defer changed.Close()
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-changed.C:
				recheck()
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
