package health

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// minuteFreeze is a freeze that lasts for one minute from the given time.
type minuteFreeze time.Time

func (f minuteFreeze) FrozenFor(string) time.Duration {
	return min(time.Since(time.Time(f)), time.Minute)
}

// TestFreezeDelaysFailure checks when a check that never passes makes a task unhealthy.
func TestFreezeDelaysFailure(t *testing.T) {
	for name, c := range map[string]struct{ takes, startPeriod, want time.Duration }{
		"timeout":      {time.Hour, 0, 65 * time.Second},
		"failure":      {time.Second, 0, 62 * time.Second},
		"start period": {time.Second, 10 * time.Second, 72 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, second := time.Now(), durationpb.New(time.Second)
			check := &clusterpb.HealthCheck{
				Test: []string{"CMD", "check"}, Retries: 1, Interval: second, StartInterval: second,
				Timeout: durationpb.New(5 * time.Second), StartPeriod: durationpb.New(c.startPeriod),
			}
			checker := Checker{Check: check, Freezes: minuteFreeze(start), Exec: func(ctx context.Context, _ string, _ []string) (int32, string, error) {
				select {
				case <-ctx.Done():
				case <-time.After(c.takes):
				}
				return 1, "", ctx.Err()
			}}
			checker.Run(t.Context(), NewTracker(check, start), func(*Tracker) {})
			if took := time.Since(start); took != c.want {
				t.Errorf("%s: unhealthy after %v, want %v", name, took, c.want)
			}
		})
	}
}
