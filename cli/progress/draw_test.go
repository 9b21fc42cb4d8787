package progress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestLines(t *testing.T) {
	svc := servicetest.Service(4, 2, updating)
	tasks := servicetest.ParseTasks(t, "1:running@1! 1:running@2 2:running@1 3:failed@2! 3:ready@2")
	tasks[1].NodeId = ""
	tasks[4].StartAfter = timestamppb.New(servicetest.Start.Add(9 * time.Second))
	tasks[4].Status.Message = "prepared"
	r := converge.NewTracker(converge.Goal{}).Look(servicetest.Routed(svc, tasks), servicetest.Start)
	got := strings.Join(view{"web", func(id string) string { return id + "1" }}.lines(r, maxLines), "\n")
	want := strings.Join([]string{
		"web: 1 of 4 updated, 2 running, updating",
		"  web.1  running",
		"  web.2  running    on node1  waiting to be updated",
		"  web.3  created    on node1  restarts in 9s, previous task failed: exit 1",
		"  web.4  new        no task yet",
	}, "\n")
	if got != want {
		t.Errorf("lines:\n%s\nwant:\n%s", got, want)
	}
}

// TestCount checks that old tasks, which serve until they are replaced, are counted separately from
// current tasks. Stopping tasks count as neither.
func TestCount(t *testing.T) {
	for name, tt := range map[string]struct {
		svc         *clusterpb.Service
		tasks, want string
		slot        string // suffix of the last line
	}{
		"start-first, new tasks are unschedulable": {
			servicetest.Service(3, 2, paused), "1:running@1 2:running@1 3:running@1 1:pending@2",
			"0 of 3 updated, 3 running, update paused", "waiting to be updated",
		},
		"stop-first, in progress": {
			servicetest.Service(3, 2, updating), "1:running@1! 1:running@2 2:running@1! 2:starting@2 3:running@1",
			"1 of 3 updated, 2 running, updating", "waiting to be updated",
		},
		"scaled up while old tasks are stopping": {
			servicetest.Service(3, 1, none), "1:running@1 2:running@1! 3:running@1!", "1 of 3 running", "running    on node  stopping",
		},
		"all updated":                {servicetest.Service(1, 2, completed), "1:running@1! 1:running@2", "1 of 1 running", "running    on node"},
		"canary next to an old task": {servicetest.Service(1, 2, canary), "1:running@1 1:running@2c", "0 of 1 updated, 1 running, canary", "running    on node"},
	} {
		r := converge.NewTracker(converge.Goal{}).Look(servicetest.Routed(tt.svc, servicetest.ParseTasks(t, tt.tasks)), servicetest.Start)
		lines := view{"web", func(id string) string { return id }}.lines(r, maxLines)
		if want := "web: " + tt.want; lines[0] != want || !strings.HasSuffix(lines[len(lines)-1], tt.slot) {
			t.Errorf("%s: %q, want %q first and %q last", name, lines, want, tt.slot)
		}
	}
}

func TestScalingDuringAPauseReportsNoTaskAsUpdated(t *testing.T) {
	tracker := converge.NewTracker(converge.Goal{Before: servicetest.Service(1, 2, paused)})
	tasks := servicetest.ParseTasks(t, "1:running@1 2:running@1")
	r := tracker.Look(servicetest.Routed(servicetest.Service(2, 2, paused), tasks), servicetest.Start)
	if got, want := count(r), "2 of 2 running"; got != want {
		t.Errorf("count = %q, want %q", got, want)
	}
}

func TestLargeServiceShowsOnlyUnfinishedSlots(t *testing.T) {
	var words []string
	for i := 1; i <= 30; i++ {
		state := "running"
		if i > 28 {
			state = "pending"
		}
		words = append(words, fmt.Sprintf("%d:%s@1", i, state))
	}
	r := converge.NewTracker(converge.Goal{}).Look(servicetest.Routed(servicetest.Service(30, 1, none), servicetest.ParseTasks(t, strings.Join(words, " "))), servicetest.Start)
	got := view{"web", func(string) string { return "n" }}.lines(r, maxLines)
	if len(got) != 3 || !strings.Contains(got[1], "web.29") || !strings.Contains(got[2], "web.30") {
		t.Errorf("lines = %q, want the headline and the two tasks that are not running", got)
	}
	r = converge.NewTracker(converge.Goal{}).Look(servicetest.Routed(servicetest.Service(30, 1, none), nil), servicetest.Start)
	if got := (view{"web", nil}).lines(r, maxLines); len(got) != maxLines+2 || got[maxLines+1] != "  and 10 more" {
		t.Errorf("%d lines, the last %q, want the rest counted", len(got), got[len(got)-1])
	}
}

func TestRollbackCountsNoTaskAsUpdated(t *testing.T) {
	for want, r := range map[string]converge.Report{
		"web: 2 of 2 running, rolling back":                           {Desired: 2, Running: 2},
		"web: 1 of 2 on the earlier version, 2 running, rolling back": {Desired: 2, Running: 1, Before: 1},
	} {
		r.Phase = clusterpb.UpdateStatus_STATE_ROLLBACK_STARTED
		if got := (view{service: "web"}).headline(r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
