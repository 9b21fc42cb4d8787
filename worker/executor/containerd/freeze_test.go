package containerd

import (
	"context"
	"testing"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/freeze"
)

// betweenRuns is a runtime whose containers are waiting for a restart.
type betweenRuns struct{ freeze.Runtime }

func (betweenRuns) Containers(context.Context, string) ([]freeze.Container, error) { return nil, nil }

func TestNoRestartDuringFreeze(t *testing.T) {
	f := &freeze.Freezer{Runtime: betweenRuns{}, Gate: &freeze.Gate{}}
	calls := gatedTasks{tasks.NewTasksClient(nil), f.Gate} // a call that passes the gate panics
	_, err := f.Freeze(t.Context(), []string{"task"}, time.Minute, nil, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		_, errCreate := calls.Create(ctx, &tasks.CreateTaskRequest{ContainerID: "task.sidecar"})
		_, errStart := calls.Start(ctx, &tasks.StartRequest{ContainerID: "task"})
		if !errdefs.IsUnavailable(errCreate) || !errdefs.IsUnavailable(errStart) {
			t.Errorf("got %v and %v, want Unavailable", errCreate, errStart)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
