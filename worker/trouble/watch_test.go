package trouble

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// after lets time pass on the fake clock.
func after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestConditionIsReportedAfterRepeatedFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var err atomic.Value // of error
		w := New(slog.New(slog.DiscardHandler),
			Check{Name: "containerd", Look: func(context.Context) error { return *err.Load().(*error) }},
			Check{Name: "disk", Look: func(context.Context) error { return nil }},
		)
		becomes := func(e error) { err.Store(&e) }
		becomes(nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.Run(ctx) //nolint:errcheck // it returns nil
		expect := func(stage string, changed bool, want ...string) {
			t.Helper()
			got, warnings := w.Now()
			if d := cmp.Diff(want, got); d != "" || len(warnings) > 0 {
				t.Errorf("%s (-want +got):\n%s, warnings %q", stage, d, warnings)
			}
			select {
			case <-w.Changed():
				if !changed {
					t.Errorf("%s: unexpected change notification", stage)
				}
			default:
				if changed {
					t.Errorf("%s: not told", stage)
				}
			}
		}
		after(Period - time.Second)
		expect("healthy", false)
		becomes(errors.New("refused"))
		after(Period)
		expect("after one failed check", false)
		after(Period)
		expect("two looks did", true, "containerd: refused")
		after(Period)
		expect("it lasts", false, "containerd: refused")
		becomes(errors.New("no such file"))
		after(Period)
		expect("it is another", true, "containerd: no such file")
		becomes(nil)
		after(Period)
		expect("it is over", true)
	})
}

// TestHangingCheck checks that a check that ignores cancellation is reported as a node condition,
// blocks no other check, and is not called again while it hangs.
func TestHangingCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, others atomic.Int32
		release := make(chan struct{})
		w := New(slog.New(slog.DiscardHandler),
			Check{Name: "disk", Look: func(context.Context) error { calls.Add(1); <-release; return nil }},
			Check{Name: "containerd", Look: func(context.Context) error { others.Add(1); return nil }, Warning: true},
		)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.Run(ctx) //nolint:errcheck // it returns nil
		after(10*Period + time.Second)
		if got, _ := w.Now(); len(got) != 1 || got[0] != "disk: has not responded for 3s" {
			t.Errorf("trouble %q", got)
		}
		if calls.Load() != 1 || others.Load() < 10 {
			t.Errorf("the hung check ran %d times, the other %d", calls.Load(), others.Load())
		}
		close(release)
		after(Period)
		if got, _ := w.Now(); len(got) != 0 {
			t.Errorf("conditions = %q although the check responds", got)
		}
	})
}

func TestWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(slog.New(slog.DiscardHandler), Check{
			Name: "firewall", Look: func(context.Context) error { return errors.New("drops") }, Warning: true, Period: time.Minute,
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.Run(ctx) //nolint:errcheck // it returns nil
		after(time.Minute + time.Second)
		conditions, warnings := w.Now()
		if len(conditions) > 0 || len(warnings) != 1 || warnings[0] != "firewall: drops" {
			t.Errorf("troubles %q, warnings %q", conditions, warnings)
		}
	})
}

func TestSingleSlowProbeIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		w := New(slog.New(slog.DiscardHandler), Check{Name: "containerd", Look: func(ctx context.Context) error {
			if calls.Add(1) == 1 {
				time.Sleep(Timeout + 2*grace)
			}
			return ctx.Err()
		}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.Run(ctx) //nolint:errcheck // it returns nil
		after(Period + time.Second)
		if got, _ := w.Now(); len(got) != 0 {
			t.Errorf("conditions = %q although the check responds", got)
		}
	})
}

func TestRunWaitsForALookUnlessItHangs(t *testing.T) {
	for takes, want := range map[time.Duration]bool{2 * time.Second: true, time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			var finished atomic.Bool
			w := New(slog.New(slog.DiscardHandler), Check{Name: "firewall", Look: func(context.Context) error {
				time.Sleep(takes)
				finished.Store(true)
				return nil
			}})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := w.Run(ctx); err != nil || finished.Load() != want {
				t.Errorf("a look of %s: Run returned %v, finished is %v, want %v", takes, err, finished.Load(), want)
			}
			after(takes)
		})
	}
}

func TestChecksShareTheirWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(300 * time.Millisecond)
		start := time.Now()
		var probes []time.Duration
		w := New(slog.New(slog.DiscardHandler), Check{Name: "disk", Look: func(context.Context) error {
			probes = append(probes, time.Since(start.Truncate(time.Second)))
			time.Sleep(10 * time.Millisecond)
			return nil
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 2*Period)
		defer cancel()
		if err := w.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff([]time.Duration{300 * time.Millisecond, Period, 2 * Period}, probes); d != "" {
			t.Errorf("times of the probes (-want +got):\n%s", d)
		}
	})
}
