package ui

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	whypb "github.com/muster/muster/proto/why/v1"
)

// slowWhy is a connection on which every call takes the same time.
type slowWhy struct {
	grpc.ClientConnInterface
	delay time.Duration
	calls atomic.Int32
}

func (c *slowWhy) Invoke(ctx context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	c.calls.Add(1)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(c.delay):
		reply.(*whypb.WhyResponse).Summary = "crash loop"
		return nil
	}
}

// diagnose acts like a page that waits for 100 ms and then ends its request.
func diagnose(r *Request, objectID string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	return r.Diagnose(ctx, whypb.Kind_KIND_SERVICE, objectID, 1)(ctx).GetSummary()
}

func TestDiagnosesRunInTheBackgroundAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &slowWhy{delay: 5 * time.Second}
		r, start := &Request{Conn: conn, Role: "a", Diagnoses: new(Diagnoses)}, time.Now()
		if got := diagnose(r, "web"); got != "" || time.Since(start) != 100*time.Millisecond {
			t.Errorf("first load: %q after %s", got, time.Since(start))
		}
		for range 28 {
			time.Sleep(time.Second)
			before := time.Now()
			if got := diagnose(r, "web"); (got != "") != (before.Sub(start) > conn.delay) || time.Since(before) > 0 {
				t.Errorf("at %s: %q after %s", before.Sub(start), got, time.Since(before))
			}
		}
		if calls := conn.calls.Load(); calls != 2 {
			t.Errorf("%d calls, want 2", calls)
		}
		if got := diagnose(&Request{Conn: conn, Role: "b", Diagnoses: r.Diagnoses}, "web"); got != "" {
			t.Errorf("another user received %q", got)
		}
		if got := diagnose(&Request{Conn: conn, Role: "a", User: viewer, Diagnoses: r.Diagnoses}, "web"); got != "" {
			t.Errorf("the user received %q after a change of its roles", got)
		}
		changed := time.Now()
		if got := r.Diagnose(t.Context(), whypb.Kind_KIND_SERVICE, "web", 2)(t.Context()); got.At.AsTime().Before(changed) {
			t.Error("a new revision received the diagnosis of the previous revision")
		}
		time.Sleep(time.Minute)
		if got := diagnose(r, "web"); got != "" {
			t.Errorf("an expired diagnosis was shown: %q", got)
		}
		time.Sleep(conn.delay)
	})
}

func TestDiagnosesThatHangAreLimitedAndTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &slowWhy{delay: time.Hour}
		r := &Request{Conn: conn, Diagnoses: new(Diagnoses)}
		for round := range int32(2) {
			for i := range 20 {
				diagnose(r, fmt.Sprint(round, "-", i))
			}
			if calls := conn.calls.Load(); calls != (round+1)*maxDiagnoses {
				t.Errorf("round %d: %d calls", round, calls)
			}
			time.Sleep(diagnosisTimeout)
		}
	})
}

func TestDiagnosesSurvivePanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := &Request{Log: slog.New(slog.NewTextHandler(&log, nil)), Diagnoses: new(Diagnoses)}
		for range maxDiagnoses {
			diagnose(r, "web") // panics, because Conn is nil
			time.Sleep(diagnosisInterval)
		}
		synctest.Wait()
		r.Conn = new(slowWhy)
		if got := diagnose(r, "db"); got != "crash loop" || strings.Count(log.String(), "call panicked") != maxDiagnoses {
			t.Errorf("diagnosis %q after these panics:\n%s", got, &log)
		}
	})
}
