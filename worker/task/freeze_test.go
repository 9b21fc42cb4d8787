package task

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
)

// frozenAtStop has a container that a snapshot freezes for one minute after its stop signal.
type frozenAtStop struct {
	executor.Executor
	signaled, killed time.Time
}

func (f *frozenAtStop) Signal(context.Context, *clusterpb.Task) error {
	f.signaled = time.Now()
	return nil
}

func (f *frozenAtStop) Kill(context.Context, string) error {
	f.killed = time.Now()
	return nil
}

func (f *frozenAtStop) FrozenFor(string) time.Duration {
	return min(time.Since(f.signaled), time.Minute)
}

func TestFreezeExtendsGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &frozenAtStop{}
		_ = newProcess(f, "task", 0).terminate(t.Context(), nil, 10*time.Second, nil)
		if grace := f.killed.Sub(f.signaled); grace != 70*time.Second {
			t.Errorf("killed after %v, want 70s", grace)
		}
	})
}
