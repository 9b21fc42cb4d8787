package judge

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// stop marks node a down, after a shutdown of its host or an announced stop of its daemon.
func (s *scene) stop(host, daemon bool) *clusterpb.Node {
	s.Apply(state.ObserveNode(&raftpb.ObserveNode{
		Id: "a", Description: &clusterpb.NodeDescription{Hostname: "a", Stopping: host},
		Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN, Since: timestamppb.New(s.Now), Announced: daemon},
	}))
	n, _ := s.State.Node("a")
	return n
}

func TestAnnouncedStop(t *testing.T) {
	const refused, expired = whypb.Cause_CAUSE_DAEMON_STOPPED, whypb.Cause_CAUSE_CERTIFICATE_EXPIRED
	for _, tt := range []struct {
		host, daemon   bool
		after          time.Duration
		probe          whypb.Cause
		want, inRemedy string
	}{
		{true, false, minute, refused, "warning host-shut-down: its host was shut down", "rebooting"},
		{true, false, time.Hour, refused, "error host-shut-down: its host was shut down, and it has not returned within 10m0s", "node rm"},
		{true, false, time.Hour, expired, "error certificate-expired: it is down; probed", "clocks"},
		{false, true, minute, refused, "warning daemon-stopped: its daemon was stopped", "systemctl start"},
		{false, false, minute, refused, "error daemon-stopped: it is down; probed", "systemctl start"},
	} {
		s := newScene(t)
		f := Outage(s.State, s.stop(tt.host, tt.daemon), Report{Failure: &whypb.Finding{Cause: tt.probe, Text: "probed"}}, s.Now.Add(tt.after))
		if got := causes.SeverityName(f) + " " + f.GetCode() + ": " + f.GetCause(); got != tt.want || !strings.Contains(f.GetRemedy(), tt.inRemedy) {
			t.Errorf("got %q with the remedy %q, want %q with %q", got, f.GetRemedy(), tt.want, tt.inRemedy)
		}
	}
}

func TestRemedyOfStoppedDaemon(t *testing.T) {
	const start = "On a: systemctl start muster"
	refused := Report{Failure: &whypb.Finding{Cause: whypb.Cause_CAUSE_DAEMON_STOPPED, Text: "probed"}}
	s := newScene(t)
	n := s.stop(false, true)
	for after, want := range map[time.Duration]string{
		minute:    start,
		time.Hour: start + "; If it is permanently lost: muster node rm --force a",
	} {
		if got := Outage(s.State, n, refused, s.Now.Add(after)).GetRemedy(); got != want {
			t.Errorf("after %s, the remedy is %q, want %q", after, got, want)
		}
	}
	n = s.stop(false, false)
	if got := Outage(s.State, n, refused, s.Now).GetRemedy(); !strings.Contains(got, "uninstalled") {
		t.Errorf("without an announced stop, the remedy is %q, want all possible causes", got)
	}
}

func TestRebootExcusesOnlyMissedBackups(t *testing.T) {
	s := newScene(t)
	s.stop(true, false)
	for _, tt := range []struct {
		code, node string
		after      time.Duration
		want       string
	}{
		{"volume-backup-late", "a", minute, "warning"},
		{"volume-backup-late", "a", time.Hour, "error"},
		{"volume-backup-late", "b", minute, "error"},
		{"volume-backup-shrunk", "a", minute, "error"},
	} {
		found := ExcuseBackups(s.State, []*clusterpb.Finding{{Code: tt.code, Key: tt.node, Severity: causes.SeverityError}}, s.Now.Add(tt.after))
		if got := causes.SeverityName(found[0]); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

// TestReplacementIsAWarningUntilItsNodeHasReturned runs no controller, so the replacement remains pending. No task
// serves meanwhile.
func TestReplacementIsAWarningUntilItsNodeHasReturned(t *testing.T) {
	for name, tt := range map[string]struct {
		returning string
		after     time.Duration
		want      string
	}{
		"away":                 {"", minute, "warning"},
		"just returned":        {"a", 0, "warning"},
		"returned, still full": {"a", minute, "error"},
		"overdue":              {"", time.Hour, "error"},
		"another node returns": {"c", 0, "error"},
	} {
		s := newScene(t)
		s.EditNode("c", func(spec *clusterpb.NodeSpec) { spec.Labels = map[string]string{"spare": "no"} })
		s.Apply(state.DeleteService("web"))
		s.Put("web", func(spec *clusterpb.ServiceSpec) {
			spec.Task.Placement = &clusterpb.Placement{MaxPerNode: 1, Constraints: []string{"node.labels.spare!=no"}}
		})
		for i, node := range []string{"a", "b", ""} {
			task := slot.Current(s.Service("web")).Task(s.ID(), slot.Slot{Number: uint32(i + 1)}, s.Now)
			task.Status.State = lifecycle.Pending
			s.Apply(state.CreateTask(task))
			if node != "" {
				s.Apply(state.AssignTask(task.GetId(), node, nil))
				s.Observe(task, lifecycle.Starting)
			}
		}
		s.stop(false, tt.returning != "c")
		s.Now = s.Now.Add(minute)
		if tt.returning != "" {
			ready := &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY, Since: timestamppb.New(s.Now)}
			s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: tt.returning, Status: ready}))
		}
		found := ServiceFindings(s.State, s.Now.Add(tt.after))
		if len(found) != 1 || found[0].GetCode() != "no-capacity" || causes.SeverityName(found[0]) != tt.want {
			t.Errorf("%s: got %v, want no-capacity as %s", name, found, tt.want)
		}
	}
}

func TestPlannedGapOfARoute(t *testing.T) {
	for name, tt := range map[string]struct {
		status *clusterpb.TaskStatus
		after  time.Duration
		want   bool
	}{
		"paused":           {&clusterpb.TaskStatus{State: lifecycle.Running, Unready: true, Paused: true}, time.Hour, true},
		"not ready":        {&clusterpb.TaskStatus{State: lifecycle.Running, Unready: true}, 0, false},
		"ready again":      {&clusterpb.TaskStatus{State: lifecycle.Running}, 0, false},
		"ready but unused": {&clusterpb.TaskStatus{State: lifecycle.Running}, minute, false},
	} {
		s := newScene(t)
		s.place(tt.status)
		if got := isPlannedGap(s.State, s.Service("web"), s.Now.Add(tt.after)); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestServicePausedToZeroExcusesNoSibling(t *testing.T) {
	s := newScene(t)
	if isPlannedGap(s.State, &clusterpb.Service{Id: "blue", PausedToZero: true}, s.Now) {
		t.Error("the outage of a route that it shares would be a warning")
	}
}
