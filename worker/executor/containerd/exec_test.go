package containerd

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/client"

	"github.com/muster/muster/internal/volume/freeze"
)

// earlyDeadlineProcess simulates a containerd that enforces a deadline just before the local context expires.
type earlyDeadlineProcess struct{ client.Process }

func (earlyDeadlineProcess) Start(context.Context) error { return nil }

func (earlyDeadlineProcess) Wait(ctx context.Context) (<-chan client.ExitStatus, error) {
	done := make(chan client.ExitStatus, 1)
	if _, bound := ctx.Deadline(); bound {
		done <- *client.NewExitStatus(client.UnknownExitStatus, time.Time{}, context.DeadlineExceeded)
	}
	return done, nil
}

// TestWaitTimeoutIsNotAnExit checks that a timed-out wait is not mistaken for a process exit. After such a mistake, the
// caller would kill only that process and leave its children running.
func TestWaitTimeoutIsNotAnExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := startAndWait(ctx, &freeze.Gate{}, "task", earlyDeadlineProcess{}); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() == nil {
			t.Errorf("wait = %v, want deadline exceeded after the context expires", err)
		}
	})
}
