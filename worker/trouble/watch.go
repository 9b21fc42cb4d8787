package trouble

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// Period is the default interval between the probes of a check.
	Period = 5 * time.Second
	// Timeout limits one probe.
	Timeout = 3 * time.Second
	// grace is the extra time after a timeout in which a probe can still return its own, more specific error.
	grace = 500 * time.Millisecond
	// failureThreshold is how many consecutive probes must fail before a condition is
	// reported. A single failure is treated as transient.
	failureThreshold = 2
)

// Check probes one dependency of the node.
type Check struct {
	// Name identifies the dependency, such as "containerd".
	Name string
	// Look probes the dependency and returns an error if it is unhealthy. No new probe starts while
	// one hangs.
	Look func(ctx context.Context) error
	// Period is the probe interval; the package constant Period if zero.
	Period time.Duration
	// Warning is true if the node keeps working despite a failure, possibly degraded.
	Warning bool
	// Cause is how "node why" classifies a failure. It is unset if there is no specific cause.
	Cause whypb.Cause
}

// Watch runs checks. The zero value has no checks; use New to create a Watch with checks.
type Watch struct {
	log     *slog.Logger
	checks  []Check
	changed wait.Signal

	mu    sync.Mutex
	found []finding // indexed like checks
}

// finding is the latest result of a check.
type finding struct {
	inARow int // consecutive failures
	err    error
}

// New returns a watch that does nothing until Run is called.
func New(log *slog.Logger, checks ...Check) *Watch {
	return &Watch{log: log, checks: checks, changed: wait.NewSignal(), found: make([]finding, len(checks))}
}

// Run runs the checks until ctx is done.
func (w *Watch) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for i := range w.checks {
		wg.Go(func() { w.run(ctx, i) })
	}
	wg.Wait()
	<-ctx.Done()
	return nil
}

// Failure is a check that keeps failing, with its last error.
type Failure struct {
	Check
	Err error
}

// String returns a human-readable one-line description.
func (f Failure) String() string { return fmt.Sprintf("%s: %v", f.Name, f.Err) }

// Failures returns the checks that keep failing, in their order.
func (w *Watch) Failures() (list []Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, f := range w.found {
		if f.inARow >= failureThreshold {
			list = append(list, Failure{w.checks[i], f.err})
		}
	}
	return list
}

// Now returns the current failures in check order. The first result lists the failures that keep the node
// from working, and the second lists the warnings.
func (w *Watch) Now() (conditions, warnings []string) {
	for _, f := range w.Failures() {
		if f.Warning {
			warnings = append(warnings, f.String())
		} else {
			conditions = append(conditions, f.String())
		}
	}
	return conditions, warnings
}

// Changed returns a channel that signals that the result of Now may have changed. It supports a
// single reader.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

func (w *Watch) run(ctx context.Context, i int) {
	c := w.checks[i]
	period := c.Period
	if period == 0 {
		period = Period
	}
	var hanging chan error // result of a probe that has not returned
	for {
		next := time.After(period)
		if hanging == nil || len(hanging) > 0 { // a late result is stale and was counted as a timeout
			hanging = make(chan error, 1)
			go probe(ctx, c, hanging)
		}
		timeout := time.NewTimer(Timeout + grace)
		select {
		case err := <-hanging:
			hanging = nil
			w.record(ctx, i, err)
		case <-timeout.C:
			w.record(ctx, i, fmt.Errorf("has not responded for %s", Timeout))
		case <-ctx.Done():
		}
		timeout.Stop()
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// probe runs one probe. It needs its own goroutine, because a hung disk or kernel call cannot be
// canceled.
func probe(ctx context.Context, c Check, done chan<- error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	done <- c.Look(ctx)
}

// record stores a probe's result and signals if the reported condition changes.
func (w *Watch) record(ctx context.Context, i int, err error) {
	if ctx.Err() != nil {
		return // canceled by shutdown
	}
	w.mu.Lock()
	before := w.found[i]
	now := finding{err: err}
	if err != nil {
		now.inARow = before.inARow + 1
	}
	w.found[i] = now
	w.mu.Unlock()
	switch wasFailing, isFailing := before.inARow >= failureThreshold, now.inARow >= failureThreshold; {
	case wasFailing && !isFailing:
		w.log.InfoContext(ctx, "node condition cleared", "what", w.checks[i].Name)
	case isFailing && !wasFailing:
		w.log.WarnContext(ctx, "node condition detected", "what", w.checks[i].Name, "err", err)
	case !isFailing || before.err.Error() == err.Error():
		return
	}
	w.changed.Notify()
}
