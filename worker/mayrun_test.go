package worker

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

// hungLister is an executor whose runtime hangs, on a host where the task "started" has started.
type hungLister struct{ executor.Executor }

func (hungLister) MayRun() ([]string, error) { return []string{"started"}, nil }

func (hungLister) List(ctx context.Context) ([]executor.Found, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestStartedTasksCountAsRunningWhileTheRuntimeHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		found, err := listRunning(t.Context(), hungLister{})
		if want := []executor.Found{{TaskID: "started", Running: true}}; err != nil || !slices.Equal(found, want) {
			t.Errorf("got %v, %v; want %v", found, err, want)
		}
	})
}

func TestOnlyAnEndedTaskWithoutAProcessNeedsNoFence(t *testing.T) {
	for _, tt := range []struct {
		id    string
		state clusterpb.TaskState
		want  bool
	}{{"rebooted", lifecycle.Failed, true}, {"started", lifecycle.Failed, false}, {"about to start", lifecycle.Ready, false}} {
		snapshot := task.Snapshot{Task: &clusterpb.Task{Id: tt.id}, Status: &clusterpb.TaskStatus{State: tt.state}}
		if got := hasEndedWithoutProcess(hungLister{}, snapshot); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.id, got, tt.want)
		}
	}
}
