package converge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
)

const (
	none       = clusterpb.UpdateStatus_STATE_UNSPECIFIED
	updating   = clusterpb.UpdateStatus_STATE_UPDATING
	paused     = clusterpb.UpdateStatus_STATE_PAUSED
	completed  = clusterpb.UpdateStatus_STATE_COMPLETED
	rolling    = clusterpb.UpdateStatus_STATE_ROLLBACK_STARTED
	rollPaused = clusterpb.UpdateStatus_STATE_ROLLBACK_PAUSED
	rolledBack = clusterpb.UpdateStatus_STATE_ROLLBACK_COMPLETED
	canary     = clusterpb.UpdateStatus_STATE_CANARY
)

func TestVerdict(t *testing.T) {
	tests := map[string]struct {
		svc   *clusterpb.Service
		goal  Goal
		tasks string
		want  Verdict
	}{
		"no tasks yet":                      {svc: servicetest.Service(2, 1, none), want: Waiting},
		"one task missing":                  {svc: servicetest.Service(2, 1, none), tasks: "1:running@1", want: Waiting},
		"one task starting":                 {svc: servicetest.Service(2, 1, none), tasks: "1:running@1 2:starting@1", want: Waiting},
		"all tasks running":                 {svc: servicetest.Service(2, 1, none), tasks: "1:running@1 2:running@1", want: Converged},
		"zero replicas":                     {svc: servicetest.Service(0, 1, none), want: Converged},
		"scaled to zero":                    {svc: servicetest.Service(0, 1, none), tasks: "1:running@1!", want: Converged},
		"only task is stopping":             {svc: servicetest.Service(1, 1, none), tasks: "1:running@1!", want: Waiting},
		"replaced after failure":            {svc: servicetest.Service(1, 1, none), tasks: "1:failed@1! 1:running@1", want: Converged},
		"failed, restart due":               {svc: servicetest.Service(1, 1, none), tasks: "1:failed@1! 1:ready@1", want: Waiting},
		"update in progress":                {svc: servicetest.Service(1, 2, updating), tasks: "1:running@2", want: Waiting},
		"update completed":                  {svc: servicetest.Service(1, 2, completed), tasks: "1:shutdown@1! 1:running@2", want: Converged},
		"completed, then failed":            {svc: servicetest.Service(1, 2, completed), tasks: "1:failed@2! 1:starting@2", want: Waiting},
		"update paused":                     {svc: servicetest.Service(1, 2, paused), tasks: "1:failed@2!", want: Paused},
		"rolling back":                      {svc: servicetest.Service(1, 3, rolling), tasks: "1:running@3", want: Waiting},
		"rolled back":                       {svc: servicetest.Service(1, 3, rolledBack), tasks: "1:running@3", want: RolledBack},
		"rollback paused":                   {svc: servicetest.Service(1, 3, rollPaused), tasks: "1:failed@3!", want: Paused},
		"requested rollback completed":      {svc: servicetest.Service(1, 3, rolledBack), goal: Goal{Rollback: true}, tasks: "1:running@3", want: Converged},
		"canaries run":                      {svc: servicetest.Service(1, 2, canary), tasks: "1:running@1 1:running@2c", want: Canary},
		"auto-promotion with zero replicas": {svc: withAutoPromote(servicetest.Service(0, 2, canary)), want: Canary},
		"auto-promotion pending":            {svc: withAutoPromote(servicetest.Service(1, 2, canary)), tasks: "1:running@1 1:running@2c", want: Waiting},
		"stale view":                        {svc: servicetest.Service(1, 1, none), goal: Goal{Version: 2}, tasks: "1:running@1", want: Waiting},
		"stale rollout status":              {svc: servicetest.Service(1, 1, paused), goal: Goal{Rollout: 5}, tasks: "1:running@1", want: Waiting},
		"update not started yet": {
			svc: servicetest.Service(1, 2, none), goal: Goal{Before: servicetest.Service(1, 1, none)}, tasks: "1:running@1", want: Waiting,
		},
		"scaled while an old update is paused": {
			svc: servicetest.Service(2, 2, paused), goal: Goal{Before: servicetest.Service(2, 2, paused)}, tasks: "1:running@1 2:running@2", want: Converged,
		},
		"scaled after an old rollback": {
			svc: servicetest.Service(1, 2, rolledBack), goal: Goal{Before: servicetest.Service(1, 2, rolledBack)}, tasks: "1:running@2", want: Converged,
		},
		"scaled during an update that then fails": {
			svc: servicetest.Service(1, 2, paused), goal: Goal{Before: servicetest.Service(1, 2, updating)}, tasks: "1:failed@2!", want: Paused,
		},
		"another update is paused": {
			svc: servicetest.Service(1, 3, paused), goal: Goal{Before: servicetest.Service(1, 2, paused)}, tasks: "1:running@2", want: Paused,
		},
		"scaled down to sparse slots":      {svc: servicetest.Service(3, 1, none), tasks: "1:running@1 2:shutdown@1! 3:running@1 4:running@1 9:shutdown@1!", want: Converged},
		"scaled down to the highest slots": {svc: servicetest.Service(2, 1, none), tasks: "9:running@1 10:running@1 1:running@1!", want: Converged},
		"scale-down in progress":           {svc: servicetest.Service(1, 1, none), tasks: "3:running@1 4:running@1", want: Waiting},
		"sparse slots updated":             {svc: servicetest.Service(2, 2, completed), tasks: "3:shutdown@1! 3:running@2 7:running@2", want: Converged},
		"sparse slot still starting":       {svc: servicetest.Service(2, 2, none), tasks: "3:running@2 7:shutdown@1! 7:starting@2", want: Waiting},
		"sparse slot without a task":       {svc: servicetest.Service(2, 1, none), tasks: "3:running@1 7:failed@1!", want: Waiting},
		"scaled up from sparse slots":      {svc: servicetest.Service(3, 1, none), tasks: "3:running@1 7:running@1 1:running@1", want: Converged},
		"sparse slot not restarted":        {svc: servicetest.Service(2, 1, none), tasks: "3:running@1 7:complete@1.", want: Ended},
		"update completed with failures":   {svc: withFailedSlots(servicetest.Service(1, 2, completed)), tasks: "1:failed@2! 1:running@2", want: Flawed},
		"requested rollback with failures": {
			svc: withFailedSlots(servicetest.Service(1, 3, rolledBack)), goal: Goal{Rollback: true}, tasks: "1:running@3", want: Flawed,
		},
		"scaled after failures of an old update": {
			svc: withFailedSlots(servicetest.Service(1, 2, completed)), goal: Goal{Before: withFailedSlots(servicetest.Service(1, 2, completed))}, tasks: "1:running@2", want: Converged,
		},
		"removed": {svc: nil, want: Removed},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := NewTracker(tt.goal).Look(servicetest.Routed(tt.svc, servicetest.ParseTasks(t, tt.tasks)), servicetest.Start.Add(time.Hour))
			if got.Verdict != tt.want {
				t.Errorf("verdict = %d, want %d; report %+v", got.Verdict, tt.want, got)
			}
		})
	}
}

func withAutoPromote(svc *clusterpb.Service) *clusterpb.Service {
	svc.Spec.Update.Promote = clusterpb.UpdateConfig_PROMOTE_AUTO
	return svc
}

func withFailedSlots(svc *clusterpb.Service) *clusterpb.Service {
	svc.Update.Progress = []*clusterpb.SlotUpdate{{Slot: 1, Failed: true, Err: "exit 1"}}
	return svc
}

// TestSlotsShown checks that a slot without a desired task shows its stopping task. A slot is in this state after
// its old task is requested to stop and before the next task starts.
func TestSlotsShown(t *testing.T) {
	for tasks, want := range map[string]string{
		"3:running@1 7:running@1!":            "3 7",
		"3:running@1 7:running@1! 1:failed@1": "1 3",
		"3:running@1":                         "1 3",
		"":                                    "1 2",
	} {
		var got []string
		for _, s := range NewTracker(Goal{}).Look(servicetest.Routed(servicetest.Service(2, 1, none), servicetest.ParseTasks(t, tasks)), servicetest.Start).Slots {
			got = append(got, s.Name)
		}
		if g := strings.Join(got, " "); g != want {
			t.Errorf("%q shows the slots %s, want %s", tasks, g, want)
		}
	}
}

func TestUnplacedSlotIsRecognizedByReason(t *testing.T) {
	for status, want := range map[*clusterpb.TaskStatus]bool{
		{State: lifecycle.Pending, Err: "reworded", Reason: clusterpb.TaskStatus_REASON_NO_SUITABLE_NODE}: true,

		{State: lifecycle.Pending, Err: "no suitable node: from an older leader"}: true,
		{State: lifecycle.Pending, Err: "waiting for db"}:                         false,
	} {
		tasks := servicetest.ParseTasks(t, "1:running@1")
		tasks[0].Status = status
		if s := NewTracker(Goal{}).Look(servicetest.Routed(servicetest.Service(1, 1, none), tasks), servicetest.Start).Slots[0]; s.Unplaced != want {
			t.Errorf("%v: unplaced = %t", status, s.Unplaced)
		}
	}
}

func TestWaitsForCanaryPromotion(t *testing.T) {
	svc := servicetest.Service(1, 2, canary)
	svc.Spec.Update.Promote = clusterpb.UpdateConfig_PROMOTE_AUTO
	tasks := servicetest.ParseTasks(t, "1:running@1 1:running@2c")
	if got := NewTracker(Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start); got.Verdict != Waiting {
		t.Errorf("auto: verdict = %d, want to wait", got.Verdict)
	}
	svc.Spec.Update.Promote = clusterpb.UpdateConfig_PROMOTE_MANUAL
	svc.Update.Promoted = true
	if got := NewTracker(Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start); got.Verdict != Waiting {
		t.Errorf("promoted: verdict = %d, want to wait", got.Verdict)
	}
}

// TestTasksThatAreNotRestarted checks that the client relies on the managers' decision not to
// restart a task, and does not evaluate the restart policy again.
func TestTasksThatAreNotRestarted(t *testing.T) {
	tests := map[string]struct {
		slots uint32
		tasks string
		want  Verdict
	}{
		"completed":                      {1, "1:complete@1.", Ended},
		"failed":                         {1, "1:failed@1.", Ended},
		"rejected":                       {1, "1:rejected@1.", Ended},
		"restart not decided yet":        {1, "1:failed@1", Waiting},
		"already requested to stop":      {1, "1:failed@1!", Waiting},
		"task of another spec":           {1, "1:failed@2.", Waiting},
		"replacement is starting":        {1, "1:failed@1. 1:starting@1", Waiting},
		"replacement failed, undecided":  {1, "1:failed@1. 1:failed@1", Waiting},
		"newest task has another spec":   {1, "1:failed@1. 1:failed@2.", Waiting},
		"replacement not restarted":      {1, "1:failed@1. 1:failed@1.", Ended},
		"another slot is still starting": {2, "1:complete@1. 2:starting@1", Waiting},
		"high slot numbers":              {2, "8:complete@1. 9:failed@1.", Ended},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			svc := servicetest.Service(tt.slots, 1, none)
			if got := NewTracker(Goal{}).Look(servicetest.Routed(svc, servicetest.ParseTasks(t, tt.tasks)), servicetest.Start); got.Verdict != tt.want {
				t.Errorf("verdict = %d, want %d", got.Verdict, tt.want)
			}
		})
	}
}

func TestTasksMustRunForTheMonitorPeriod(t *testing.T) {
	svc := servicetest.Service(1, 1, none)
	svc.Spec.Update = nil // use the default monitor period of 5 s
	tracker := NewTracker(Goal{})
	observe := func(tasks string, after time.Duration) Report {
		return tracker.Look(servicetest.Routed(svc, servicetest.ParseTasks(t, tasks)), servicetest.Start.Add(after))
	}
	if r := observe("1:running@1", 0); r.Verdict != Waiting || r.Again != 5*time.Second {
		t.Errorf("initially: verdict %d, recheck in %s, want to wait 5s", r.Verdict, r.Again)
	}
	if r := observe("1:running@1", 4*time.Second); r.Verdict != Waiting || r.Again != time.Second {
		t.Errorf("after 4s: verdict %d, recheck in %s, want to wait 1s", r.Verdict, r.Again)
	}
	if r := observe("1:failed@1! 1:running@1", 5*time.Second); r.Verdict != Waiting || r.Again != 5*time.Second {
		t.Errorf("with a replacement task: verdict %d, recheck in %s, want the wait to restart", r.Verdict, r.Again)
	}
	if r := observe("1:failed@1! 1:running@1", 10*time.Second); r.Verdict != Converged {
		t.Errorf("5s after the replacement: verdict %d, want converged", r.Verdict)
	}
}

// TestConvergenceWaitsForRouting checks that running tasks are not enough to converge. Until every node routes to
// them, a request may go to a removed task or reach no task at all.
func TestConvergenceWaitsForRouting(t *testing.T) {
	tracker := NewTracker(Goal{})
	observe := func(v *controlpb.FollowServiceResponse, after time.Duration) Report {
		return tracker.Look(v, servicetest.Start.Add(after))
	}
	behind := servicetest.Routed(servicetest.Service(1, 2, completed), servicetest.ParseTasks(t, "1:running@2"))
	behind.Routed = false
	updates := servicetest.Routed(servicetest.Service(1, 3, updating), servicetest.ParseTasks(t, "1:running@2"))
	for i, tt := range []struct {
		view    *controlpb.FollowServiceResponse
		after   time.Duration
		verdict Verdict
		again   time.Duration
		gaveUp  bool
	}{
		{view: behind, after: 0, again: 5 * time.Second},
		{view: behind, after: 4 * time.Second, again: time.Second},
		{view: updates, after: 5 * time.Second},
		{view: behind, after: 6 * time.Second, again: 5 * time.Second},
		{view: behind, after: 11 * time.Second, verdict: Converged, gaveUp: true},
		{view: servicetest.Routed(behind.GetService(), behind.GetTasks()), after: 11 * time.Second, verdict: Converged},
	} {
		r := observe(tt.view, tt.after)
		if r.Verdict != tt.verdict || r.Again != tt.again || r.Unrouted != tt.gaveUp {
			t.Errorf("%d: verdict %d, recheck in %s, unrouted %t; want %+v", i, r.Verdict, r.Again, r.Unrouted, tt)
		}
	}
}

func TestPlacementOnlyChangeKeepsTasksCurrent(t *testing.T) {
	svc := servicetest.Service(1, 2, completed)
	svc.Spec.Task = &clusterpb.TaskSpec{Placement: &clusterpb.Placement{MaxPerNode: 1}}
	tasks := servicetest.ParseTasks(t, "1:running@1")
	tasks[0].Spec, tasks[0].Restarts = &clusterpb.TaskSpec{}, svc.GetRestarts()
	if got := NewTracker(Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start); got.Verdict != Converged {
		t.Errorf("verdict = %d, want converged", got.Verdict)
	}
}

func TestFailure(t *testing.T) {
	tasks := servicetest.ParseTasks(t, "1:failed@1! 2:rejected@1! 1:running@1")
	svc := servicetest.Service(2, 1, none)
	if got := NewTracker(Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start).Failure; got.TaskID != "task1" || got.Err != "exit 1" {
		t.Errorf("failure = %+v, want the last task that failed", got)
	}
	svc.Update = &clusterpb.UpdateStatus{State: paused, Progress: []*clusterpb.SlotUpdate{
		{Slot: 1, Failed: true, TaskId: "task0", Err: "exit 7"},
	}}
	want := Failure{TaskID: "task0", NodeID: "node", Slot: "1", Err: "exit 7"}
	if got := NewTracker(Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start).Failure; got != want {
		t.Errorf("failure = %+v, want the failure that the update counted: %+v", got, want)
	}
}

func TestUnreadyCanaryIsNotDone(t *testing.T) {
	canary := &clusterpb.Task{Slot: 1, Canary: true, Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Running, Unready: true}}
	if got := slots(nil, []*clusterpb.Task{canary}, nil, time.Time{}); len(got) != 1 || got[0].Done {
		t.Errorf("got %+v, want one unfinished slot", got)
	}
}

func TestAfterIgnoresOlderViews(t *testing.T) {
	tracker := NewTracker(After(servicetest.Service(1, 2, none)))
	for version, want := range []Verdict{Waiting, Waiting, Converged} {
		view := servicetest.Routed(servicetest.Service(1, uint64(version), none), servicetest.ParseTasks(t, fmt.Sprint("1:running@", version)))
		if got := tracker.Look(view, servicetest.Start.Add(time.Hour)).Verdict; got != want {
			t.Errorf("verdict at version %d = %d, want %d", version, got, want)
		}
	}
}

func TestChangeOfPlacementCountsOnlyMovedAndKeptSlots(t *testing.T) {
	first, both := []*clusterpb.SlotUpdate{{Slot: 1}}, []*clusterpb.SlotUpdate{{Slot: 1}, {Slot: 2}}
	for _, tt := range []struct {
		state           clusterpb.UpdateStatus_State
		progress        []*clusterpb.SlotUpdate
		tasks           string
		updated, before int
	}{
		{updating, nil, "1:running@1 2:running@1 3:running@1", 0, 3},
		{updating, first, "1:running@2 2:running@1 3:running@1", 1, 2},
		{updating, both, "1:running@2 2:running@1 2:starting@2 3:running@1", 2, 1},
		{completed, both, "1:running@2 2:running@2 3:running@1", 3, 0},
	} {
		svc, tasks := servicetest.Service(3, 2, tt.state), servicetest.ParseTasks(t, tt.tasks)
		svc.Spec.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.role==worker"}}
		svc.Update.Slots, svc.Update.Progress = 2, tt.progress
		for _, task := range tasks {
			task.Restarts = svc.GetRestarts()
		}
		if r := NewTracker(Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start); r.Running != tt.updated || r.Before != tt.before {
			t.Errorf("%s: %d slots are updated and %d are not, want %d and %d", tt.tasks, r.Running, r.Before, tt.updated, tt.before)
		}
	}
}
