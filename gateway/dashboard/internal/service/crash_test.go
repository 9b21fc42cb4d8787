package service

import (
	"testing"

	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

func TestFailuresInPlaceAreCrashes(t *testing.T) {
	for want, status := range map[string]*clusterpb.TaskStatus{
		"crashing, 4 in a row":        servicetest.Restarted(4),
		"image pull failed, retrying": {State: lifecycle.Preparing, Err: "denied", Failure: clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED},
	} {
		task := &clusterpb.Task{Desired: lifecycle.Running, Status: status, CrashStreak: pod.Restarts(status)}
		if got := RowOf(&controlpb.ServiceView{Service: replicatedService(), Running: 1, Desired: 1}, task).Status.Text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
