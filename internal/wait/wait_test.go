package wait_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/wait"
)

func TestUntilTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock starts on a whole second
		for _, c := range []struct{ sleep, period, want time.Duration }{
			{0, time.Second, time.Second},
			{300 * time.Millisecond, time.Second, 700 * time.Millisecond},
			{0, 250 * time.Millisecond, 200 * time.Millisecond},
			{200 * time.Millisecond, 250 * time.Millisecond, 250 * time.Millisecond},
		} {
			wait.Sleep(t.Context(), c.sleep)
			if got := wait.UntilTick(c.period); got != c.want {
				t.Errorf("at %v, UntilTick(%v) = %v, want %v", time.Now(), c.period, got, c.want)
			}
		}
	})
}

func TestSleep(t *testing.T) {
	for name, c := range map[string]struct {
		d, timeout, elapsed time.Duration
		want                bool
	}{
		"completes":                       {time.Second, time.Minute, time.Second, true},
		"interrupted":                     {time.Minute, time.Second, time.Second, false},
		"context already canceled":        {time.Second, 0, 0, false},
		"negative":                        {-time.Second, time.Minute, 0, true},
		"zero duration, canceled context": {0, 0, 0, false},
		"zero duration, live context":     {0, time.Minute, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			if got := wait.Sleep(ctx, c.d); got != c.want || time.Since(start) != c.elapsed {
				t.Errorf("%s: got %t after %s, want %t after %s", name, got, time.Since(start), c.want, c.elapsed)
			}
		})
	}
}

func TestSignalCoalesces(t *testing.T) {
	s := wait.NewSignal()
	for range 2 {
		if len(s) != 0 {
			t.Fatal("a notification is pending before Notify")
		}
		s.Notify()
		s.Notify()
		if len(s) != 1 {
			t.Fatalf("%d notifications are pending, want 1", len(s))
		}
		<-s
	}
}

func TestExact(t *testing.T) {
	for b, want := range map[*wait.Backoff][]time.Duration{
		wait.Exact(10, 50):                  {10, 20, 40, 50, 50},
		wait.Exact(10, 50).WithFactor(1.5):  {10, 15, 22, 33, 49, 50},
		wait.Exact(10, 20).WithFactor(1.25): {10, 12, 15, 18, 20},
	} {
		for range 2 {
			var got []time.Duration
			for range want {
				got = append(got, b.Next())
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			b.Reset()
		}
	}
}

// TestJitter checks that each delay stays within its range and reaches both ends of it.
func TestJitter(t *testing.T) {
	for _, c := range []struct {
		b       *wait.Backoff
		jitter  float64
		seconds []float64
	}{
		{wait.Jittered(time.Second, 3*time.Second), 0.5, []float64{1, 1.5, 2.25, 3, 3}},
		{wait.Exact(time.Second, 3*time.Second).WithJitter(0.2), 0.2, []float64{1, 2, 3, 3}},
	} {
		deviations := make([][]float64, len(c.seconds))
		for range 1000 {
			c.b.Reset()
			for i, mean := range c.seconds {
				deviations[i] = append(deviations[i], c.b.Next().Seconds()/mean-1)
			}
		}
		for i, all := range deviations {
			for _, extreme := range []float64{-slices.Min(all), slices.Max(all)} {
				if extreme < 0.9*c.jitter || extreme > c.jitter+1e-6 {
					t.Errorf("delay %d deviates by up to %g, want %g", i, extreme, c.jitter)
				}
			}
		}
	}
}

func TestRetry(t *testing.T) {
	failure := errors.New("failure")
	for name, c := range map[string]struct {
		third, want      error // result of the third and later attempts, and of Retry
		timeout, elapsed time.Duration
	}{
		"succeeds":  {nil, nil, 0, 3 * time.Second},
		"permanent": {wait.Permanent(failure), failure, 0, 3 * time.Second},
		"times out": {failure, failure, 10 * time.Second, 7 * time.Second},
		"unlimited": {failure, context.DeadlineExceeded, 0, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			start, attempts := time.Now(), 0
			_, err := wait.Retry(ctx, wait.Exact(time.Second, time.Minute), c.timeout, func() (int, error) {
				if attempts++; attempts < 3 {
					return 0, failure
				}
				return 0, c.third
			})
			if !errors.Is(err, c.want) || time.Since(start) != c.elapsed {
				t.Errorf("%s: got %v after %s, want %v after %s", name, err, time.Since(start), c.want, c.elapsed)
			}
		})
	}
}

func TestDelay(t *testing.T) {
	for _, c := range []struct {
		first, limit time.Duration
		attempt      uint32
		want         time.Duration
	}{
		{10, 41, 0, 10},
		{10, 41, 1, 10},
		{10, 41, 3, 40},
		{10, 39, 3, 39},
		{10, 5, 1, 5},
		{10, 41, math.MaxUint32, 41},
		{time.Second, math.MaxInt64, 40, math.MaxInt64},
	} {
		if got := wait.Delay(c.first, c.limit, c.attempt); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestDouble(t *testing.T) {
	for _, c := range []struct{ previous, first, limit, want time.Duration }{
		{0, 10, 50, 10},
		{10, 10, 50, 20},
		{40, 10, 50, 50},
		{40, 10, 5, 10},
	} {
		if got := wait.Double(c.previous, c.first, c.limit); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
