package task_test

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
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

func TestStopTaskKeepsTheResultOfABarePod(t *testing.T) {
	store, s := serve(t)
	svc, _ := store.State().Service("db")
	bare := &clusterpb.ServiceSpec{Name: "db", Task: svc.GetSpec().GetTask(), Labels: map[string]string{kubename.OwnerLabel: "pods/db"}}
	store.Commit(state.PutService(&raftpb.PutService{Id: "db", Version: svc.GetVersion(), Spec: bare}),
		state.ObserveTask("db1", &clusterpb.TaskStatus{State: lifecycle.Complete}))
	if _, err := s.StopTask(apitest.Request(t, "r"), &controlpb.StopTaskRequest{Task: "db1"}); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("got %v, want a failed precondition", err)
	}
}

func TestStopTaskWithGracePeriod(t *testing.T) {
	store, s := serve(t)
	for seconds, valid := range map[int64]bool{-1: false, 5: true, 1 << 20: false} {
		_, err := s.StopTask(apitest.Request(t, fmt.Sprint("r", seconds)), &controlpb.StopTaskRequest{Task: "web1", Grace: &durationpb.Duration{Seconds: seconds}})
		if errdefs.IsInvalidArgument(err) == valid {
			t.Errorf("%d s: %v", seconds, err)
		}
	}
	if task, _ := store.State().Task("web1"); task.GetStopGrace().GetSeconds() != 5 {
		t.Errorf("got %v, want a grace period of 5 s", task)
	}
}
