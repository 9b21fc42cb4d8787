package service

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestServiceBetweenCleanRunsIsNotDown(t *testing.T) {
	for attempt, want := range []bool{true, false} {
		next := &clusterpb.Task{
			Predecessor: "earlier", Attempt: uint32(attempt), Restarted: 1, Desired: lifecycle.Ready,
			StartAfter: timestamppb.New(time.Now().Add(time.Hour)), Status: &clusterpb.TaskStatus{State: lifecycle.Ready},
		}
		none := ui.IndexFindings(nil, true, nil, nil)
		row := RowOf(&controlpb.ServiceView{Service: replicatedService(), Desired: 1}, none, next)
		if task := newTaskStatuses(none, nil).Of(next, nil); row.IsHealthy() != want || (task == awaitingNextRun) != want {
			t.Errorf("after %d failures: the service is %v, and its task %v", attempt, row.Status, task)
		}
	}
}
