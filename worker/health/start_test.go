package health

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/internal/execstart"
)

func TestTimeoutExcludesTheStartOfTheCommand(t *testing.T) {
	const timeout = time.Second
	for name, c := range map[string]struct {
		starts, runs, want time.Duration
		code               int32
	}{
		"slow start":   {5 * time.Second, timeout / 2, 5*time.Second + timeout/2, 0},
		"hung command": {5 * time.Second, time.Hour, 5*time.Second + timeout, unknown},
		"hung runtime": {time.Hour, 0, execstart.Limit + timeout, unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			check := &clusterpb.HealthCheck{Test: []string{"CMD", "check"}, Timeout: durationpb.New(timeout)}
			checker := Checker{Check: check, Exec: func(ctx context.Context, _ string, _ []string) (int32, string, error) {
				execstart.Begin(ctx)
				wait.Sleep(ctx, c.starts)
				execstart.End(ctx)
				wait.Sleep(ctx, c.runs)
				return 0, "", ctx.Err()
			}}
			if r, _ := checker.runOnce(t.Context()); r.ExitCode != c.code || r.End.Sub(r.Start) != c.want {
				t.Errorf("%s: exit code %d after %v, want %d after %v", name, r.ExitCode, r.End.Sub(r.Start), c.code, c.want)
			}
		})
	}
}
