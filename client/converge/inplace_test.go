package converge

import (
	"testing"

	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

func TestRestartInPlaceRestartsTheMonitorPeriod(t *testing.T) {
	svc, tasks := servicetest.Service(1, 1, clusterpb.UpdateStatus_STATE_UNSPECIFIED), servicetest.ParseTasks(t, "1:running@1")
	svc.Spec.Update = nil
	tracker, view := NewTracker(After(svc)), servicetest.Routed(svc, tasks)
	tracker.Look(view, servicetest.Start)
	tasks[0].Status = servicetest.Restarted(1)
	r := tracker.Look(view, servicetest.Start.Add(spec.DefaultMonitor))
	if r.Verdict != Waiting || r.Again != spec.DefaultMonitor || r.Failure.Status != 3 {
		t.Errorf("got %+v, want another monitor period and the exit status", r)
	}
}
