package trouble

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/wait"
)

// Watch runs checks. The zero value has no checks; use New to create a Watch with checks.
type Watch struct {
	log     *slog.Logger
	own     []*monitor
	changed wait.Signal

	mu       sync.Mutex
	attached []*monitor
}

// New returns a watch that does nothing until Run is called.
func New(log *slog.Logger, checks ...Check) *Watch {
	w := &Watch{log: log, changed: wait.NewSignal()}
	for _, c := range checks {
		w.own = append(w.own, &monitor{Check: c, busy: make(chan struct{}, 1)})
	}
	return w
}

// Run runs the checks until ctx is done.
func (w *Watch) Run(ctx context.Context) error {
	w.runAll(ctx, w.own)
	return nil
}

// Attach runs the checks of other watches as checks of w, until ctx is done. Their failures end then. Calls must not
// overlap, and the other watches must not run.
func (w *Watch) Attach(ctx context.Context, others ...*Watch) error {
	var monitors []*monitor
	for _, other := range others {
		monitors = append(monitors, other.own...)
	}
	w.setAttached(monitors)
	defer w.setAttached(nil)
	w.runAll(ctx, monitors)
	return nil
}

func (w *Watch) setAttached(monitors []*monitor) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attached = monitors
}

// Recheck probes the checks for an occasion now, and returns their failures. A failure with a specific cause is
// reported without a second probe. Other failures are left to the periodic probes.
func (w *Watch) Recheck(ctx context.Context, o Occasion) []Failure {
	w.mu.Lock()
	monitors := slices.Concat(w.own, w.attached)
	w.mu.Unlock()
	var wg sync.WaitGroup
	for _, m := range monitors {
		if m.Before&o == 0 {
			continue
		}
		wg.Go(func() {
			if err := m.probe(ctx); err == nil || (Failure{Check: m.Check, Err: err}).conclusive() {
				w.record(ctx, m, err, true)
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(w.Failures(), func(f Failure) bool { return f.Before&o == 0 || !f.conclusive() })
}

// Failures returns the confirmed failures, in the order of their checks.
func (w *Watch) Failures() (list []Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range slices.Concat(w.own, w.attached) {
		list = append(list, m.reported()...)
	}
	return list
}

// Now returns the [Texts] of the current failures.
func (w *Watch) Now() (conditions, warnings []string) { return Texts(w.Failures()) }

// Changed returns a channel that signals that the failures may have changed. It supports a single reader.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

func (w *Watch) runAll(ctx context.Context, monitors []*monitor) {
	var wg sync.WaitGroup
	for _, m := range monitors {
		wg.Go(func() { w.run(ctx, m) })
	}
	wg.Wait()
	<-ctx.Done()
}

func (w *Watch) run(ctx context.Context, m *monitor) {
	for failed := false; ctx.Err() == nil; {
		start, period := time.Now(), cmp.Or(m.Period, Period)
		err := m.probe(ctx)
		w.record(ctx, m, err, false)
		if err != nil && !failed {
			period = min(period, Period)
		}
		failed = err != nil
		wait.Sleep(ctx, wait.UntilNextRound(start, period))
	}
	m.awaitIdle()
}

// record stores a probe's result, and signals if the reported failures change. A single failure is treated as
// transient unless it is conclusive.
func (w *Watch) record(ctx context.Context, m *monitor, err error, conclusive bool) {
	if ctx.Err() != nil {
		return // the probe was aborted
	}
	w.mu.Lock()
	before := m.reported()
	m.update(err, conclusive)
	now := m.reported()
	w.mu.Unlock()
	for _, f := range before {
		if !slices.ContainsFunc(now, f.continues) {
			w.log.InfoContext(ctx, "node condition cleared", "what", f.Name, "code", f.Finding().GetCode())
		}
	}
	for _, f := range now {
		if !slices.ContainsFunc(before, f.continues) {
			w.log.WarnContext(ctx, "node condition detected", "what", f.Name, "err", f.Err, "code", f.Finding().GetCode())
		}
	}
	if !slices.EqualFunc(before, now, func(a, b Failure) bool { return proto.Equal(a.Finding(), b.Finding()) }) {
		w.changed.Notify()
	}
}
