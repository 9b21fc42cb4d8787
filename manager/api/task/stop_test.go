package task_test

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

func TestStopTask(t *testing.T) {
	store, s := serve(t)
	stop := func(requestID string) error {
		_, err := s.StopTask(apitest.Request(t, requestID), &controlpb.StopTaskRequest{Task: "web1"})
		return err
	}
	err := stop("r1")
	if task, _ := store.State().Task("web1"); err != nil || task.GetDesired() != lifecycle.Shutdown {
		t.Fatalf("a running task: %v, %v", task, err)
	}
	store.Commit(state.ObserveTask("web1", &clusterpb.TaskStatus{State: lifecycle.Shutdown}))
	if err := stop("r2"); err != nil {
		t.Errorf("a task that has ended: %v", err)
	}
	if err := stop("r3"); !errdefs.IsNotFound(err) {
		t.Errorf("a deleted task: %v", err)
	}
}
