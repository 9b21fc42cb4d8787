package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/worker/report"
)

func TestRejectedCloneDoesNotActWithoutALeader(t *testing.T) {
	for failure, acts := range map[error]bool{errdefs.ErrUnavailable: true, errdefs.ErrFailedPrecondition: false} {
		synctest.Test(t, func(t *testing.T) {
			w := &Worker{tasks: &tasks{}, reports: report.New(func() {}), session: newLatch(), disconnectedAt: time.Now()}
			(*handler)(w).failed(failure)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if got := !w.reachesLeader(ctx, "task") && ctx.Err() == nil; got != acts {
				t.Errorf("after %q, the node acts alone: %t, want %t", failure, got, acts)
			}
		})
	}
}
