package logmerge

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	logspb "github.com/muster/muster/proto/logs/v1"
)

// runScenario calls f with a merge of two sources. The clock is one hour past the test's base time.
func runScenario(t *testing.T, window time.Duration, f func(*scenario)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &scenario{t: t, Merge: New(window), zero: time.Now().Add(-time.Hour)}
		s.a, s.b = s.Join(), s.Join()
		f(s)
	})
}

type scenario struct {
	t *testing.T
	*Merge
	a, b *Source
	zero time.Time
}

// put adds lines to a source, with timestamps at the given offsets from the base time.
func (s *scenario) put(to *Source, at ...time.Duration) {
	s.t.Helper()
	for _, d := range at {
		m := &logspb.LogMessage{At: timestamppb.New(s.zero.Add(d)), Data: fmt.Append(nil, d)}
		if err := to.Put(s.t.Context(), m); err != nil {
			s.t.Fatal(err)
		}
	}
}

// want checks the lines that Take returns now and the delay until more may be available.
func (s *scenario) want(lines string, wait time.Duration) {
	s.t.Helper()
	var got []string
	taken, w := s.Take(time.Now())
	for _, m := range taken {
		got = append(got, string(m.GetData()))
	}
	if text := strings.Join(got, " "); text != lines || w != wait {
		s.t.Errorf("got lines %q and wait %v, want %q and %v", text, w, lines, wait)
	}
}

func TestZeroWindowWaitsForAllSources(t *testing.T) {
	runScenario(t, 0, func(s *scenario) {
		s.put(s.a, 1, 3)
		time.Sleep(time.Minute)
		s.want("", forever)
		s.put(s.b, 2, 3)
		s.want("1ns 2ns 3ns", forever) // on a tie the first source wins
		s.put(s.a, 9)
		s.want("3ns", forever)
		s.b.Close()
		s.want("9ns", forever)
		if s.Done() {
			t.Error("Done = true before source a finished")
		}
		s.a.Close()
		if !s.Done() {
			t.Error("Done = false after all sources finished")
		}
	})
}

func TestWindow(t *testing.T) {
	const window = 300 * time.Millisecond
	runScenario(t, window, func(s *scenario) {
		s.put(s.a, 1, 3)
		s.want("", window) // the merge waits, because b may have equally old lines
		time.Sleep(100 * time.Millisecond)
		s.want("", 200*time.Millisecond)
		s.put(s.b, 2)
		s.want("1ns 2ns", window) // b just delivered a line, so the wait for b starts again
		time.Sleep(window)
		s.want("3ns", forever)

		// A line with the current time is delayed until it is old enough.
		time.Sleep(time.Hour)
		s.put(s.a, time.Since(s.zero))
		s.want("", window)
		time.Sleep(200 * time.Millisecond)
		now := time.Since(s.zero)
		s.put(s.b, now-250*time.Millisecond)
		time.Sleep(100 * time.Millisecond)
		taken, _ := s.Take(time.Now())
		if len(taken) != 1 || string(taken[0].GetData()) != (now-250*time.Millisecond).String() {
			t.Errorf("took %v, want the line that came late but is older", taken)
		}
	})
}

// A future timestamp from a node whose clock is ahead does not extend the wait.
func TestFutureTimestampDoesNotExtendWait(t *testing.T) {
	runScenario(t, time.Second, func(s *scenario) {
		s.put(s.a, 5*time.Hour)
		s.want("", time.Second)
		time.Sleep(time.Second)
		s.want("5h0m0s", forever)
	})
}

func TestPutBlocksWhileBufferIsFull(t *testing.T) {
	runScenario(t, 0, func(s *scenario) {
		ctx, cancel := context.WithCancel(s.t.Context())
		long := &logspb.LogMessage{Data: make([]byte, maxBufferedBytes)}
		if err := s.a.Put(ctx, long); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, cancel)
		if err := s.a.Put(ctx, long); !errors.Is(err, context.Canceled) {
			t.Errorf("Put into a full buffer = %v, want it to block until canceled", err)
		}
		s.b.Drop()
		time.AfterFunc(time.Second, func() { s.Take(time.Now()) })
		if err := s.a.Put(s.t.Context(), long); err != nil {
			t.Error(err)
		}
		time.AfterFunc(time.Second, s.Stop)
		if err := s.a.Put(s.t.Context(), long); !errors.Is(err, ErrDropped) {
			t.Errorf("Put after close = %v, want ErrDropped", err)
		}
		if err := s.Join().Put(s.t.Context(), long); !errors.Is(err, ErrDropped) {
			t.Errorf("Put on a source joined after close = %v, want ErrDropped", err)
		}
	})
}

func TestIdleSourceDetection(t *testing.T) {
	runScenario(t, 0, func(s *scenario) {
		s.put(s.a, 1)
		time.Sleep(time.Second)
		now := time.Now()
		if s.a.Silent(now, time.Second) || !s.b.Silent(now, time.Second) || s.b.Silent(now, 2*time.Second) || s.Quiet(now, time.Second) {
			t.Error("want only b silent, for one second, and the merge not quiet while a has a line")
		}
		s.b.Drop()
		s.want("1ns", forever)
		if s.b.Silent(now, 0) || s.Quiet(time.Now(), time.Second) {
			t.Error("want b no longer reported as silent, and the merge not quiet right after a line was taken")
		}
	})
}

// A batch has a size limit. The remaining lines follow in the next batch.
func TestBatch(t *testing.T) {
	runScenario(t, 0, func(s *scenario) {
		s.b.Close()
		for range 3 {
			if err := s.a.Put(s.t.Context(), &logspb.LogMessage{Data: make([]byte, 40<<10)}); err != nil {
				t.Fatal(err)
			}
		}
		if lines, wait := s.Take(time.Now()); len(lines) != 2 || wait != 0 {
			t.Errorf("got %d lines and wait %v, want 2 and 0", len(lines), wait)
		}
		if lines, wait := s.Take(time.Now()); len(lines) != 1 || wait != forever {
			t.Errorf("got %d more lines and wait %v, want 1 and forever", len(lines), wait)
		}
	})
}
