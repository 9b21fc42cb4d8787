package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
)

func replicatedService() *clusterpb.Service {
	return &clusterpb.Service{Spec: &clusterpb.ServiceSpec{
		Name: "web", Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "a:1"}}},
		Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 2}},
	}}
}

// restartedSlot returns the last tasks of a slot. The earlier ones failed after the given lifetimes.
func restartedSlot(restarts uint32, uptime time.Duration, lifetimes ...time.Duration) (tasks []*clusterpb.Task) {
	end := time.Now()
	for i, lifetime := range slices.Backward(append(lifetimes, uptime)) {
		t := &clusterpb.Task{
			Id: fmt.Sprint(i), Predecessor: fmt.Sprint(i - 1), NodeId: "n", Slot: 1, Attempt: min(restarts, 1), Restarted: restarts, Desired: lifecycle.Running,
			RunningAt: timestamppb.New(end.Add(-lifetime)), Status: &clusterpb.TaskStatus{State: lifecycle.Running},
		}
		if i < len(lifetimes) {
			t.Desired, t.Status = lifecycle.Shutdown, &clusterpb.TaskStatus{State: lifecycle.Failed, AppliedAt: timestamppb.New(end)}
		}
		tasks, end, restarts = append(tasks, t), end.Add(-lifetime), restarts-1
	}
	return tasks
}

func TestStatusOfARestartedTask(t *testing.T) {
	const s, m = time.Second, time.Minute
	running := ui.Status{Text: "running", Tone: ui.Good}
	statusOf := func(tasks []*clusterpb.Task, findings ...*clusterpb.Finding) ui.Status {
		return newTaskStatuses(ui.IndexFindings(findings, true, nil, nil), tasks).Of(tasks[0], nil)
	}
	crashLoop := &clusterpb.Finding{Code: "crash-loop", Severity: finding.SeverityError, Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE}}
	inPlace := func(status *clusterpb.TaskStatus) []*clusterpb.Task {
		return []*clusterpb.Task{{NodeId: "n", Desired: lifecycle.Running, Status: status, CrashStreak: pod.Restarts(status)}}
	}
	denied := &clusterpb.TaskStatus{State: lifecycle.Preparing, Err: "denied", Failure: clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED}
	pulling, pulled := restartedSlot(2, 0, 0, 0), restartedSlot(2, s, 0, 0)
	for _, t := range []*clusterpb.Task{pulling[1], pulled[1]} {
		t.Status.State, t.Status.Failure = lifecycle.Rejected, clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED
	}
	pulling[0].RunningAt, pulling[0].Status.State = nil, lifecycle.Preparing
	for name, tt := range map[string]struct {
		tasks []*clusterpb.Task
		want  ui.Status
	}{
		"just restarted":       {restartedSlot(1, s, 60*m), ui.Status{Text: "exited, restarting", Tone: ui.Bad}},
		"recovered":            {restartedSlot(1, m, 60*m), running},
		"slow loop":            {restartedSlot(3, m, m, m, m), ui.Status{Text: "crashing, 3 in a row", Tone: ui.Bad}},
		"longer than history":  {restartedSlot(9, m, m, m), ui.Status{Text: "crashing, at least 3 in a row", Tone: ui.Bad}},
		"outlived the loop":    {restartedSlot(3, 3*m, m, m, m), running},
		"pull failed":          {pulling, ui.Status{Text: "image pull failed, retrying", Tone: ui.Bad}},
		"pulled at last":       {pulled, running},
		"isolated daily exits": {restartedSlot(2, m, 1440*m, 1440*m), running},
		"crashes in place":     {inPlace(servicetest.Restarted(4)), ui.Status{Text: "crashing, 4 in a row", Tone: ui.Bad}},
		"pulls in place":       {inPlace(denied), ui.Status{Text: "image pull failed, retrying", Tone: ui.Bad}},
	} {
		if got := statusOf(tt.tasks, crashLoop); got != tt.want {
			t.Errorf("%s: status = %v, want %v", name, got, tt.want)
		}
		if got := statusOf(tt.tasks); got.Troubled() || got.Text != tt.want.Text {
			t.Errorf("%s: status without a finding = %v", name, got)
		}
	}
}

func TestServiceOfAKubernetesObjectOffersOnlyPermittedActions(t *testing.T) {
	svc := replicatedService()
	svc.SpecVersion, svc.History = 2, []*clusterpb.SpecRecord{{Number: 1, SpecVersion: 1, Spec: replicatedService().GetSpec()}}
	for _, want := range []string{"Roll back, Scale, Restart, Remove", "Scale, Restart"} {
		var labels []string
		for _, a := range serviceActions(RowOf(&controlpb.ServiceView{Service: svc}, ui.Findings{}), mountedVolumes{}) {
			labels = append(labels, a.Label)
		}
		if got := strings.Join(labels, ", "); got != want {
			t.Errorf("actions = %s, want %s", got, want)
		}
		svc.Spec.Labels = map[string]string{kubename.OwnerLabel: "deployments/web", stack.Label: "shop"}
	}
	hint := ui.Plain("Managed by Kubernetes", "kubectl -n shop edit deployments/web")
	if got := facts(RowOf(&controlpb.ServiceView{Service: svc}, ui.Findings{}), mountedVolumes{}); !slices.Contains(got, hint) {
		t.Errorf("facts = %v, want %v", got, hint)
	}
}

func TestNextStep(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	ago := timestamppb.New(now.Add(-2 * time.Second))
	for want, tt := range map[string]struct {
		canary uint32
		slot   *clusterpb.SlotUpdate
	}{
		"The new task of slot 1 is not running yet. Its progress deadline is at 12:09:58 UTC, in 9m58s.": {0, &clusterpb.SlotUpdate{Slot: 1, StartedAt: ago}},
		"The canary of slot 1 passes its monitor period of 5s at 12:00:03 UTC, in 3s.":                   {1, &clusterpb.SlotUpdate{Slot: 1, RunningAt: ago}},
		"": {0, &clusterpb.SlotUpdate{Slot: 1, DoneAt: ago}},
	} {
		svc := replicatedService()
		svc.Spec.Update, svc.Update = &clusterpb.UpdateConfig{Canary: tt.canary}, rollout.Begin(false, "", now)
		svc.Update.Slots, svc.Update.Progress = 2, []*clusterpb.SlotUpdate{tt.slot}
		if got := nextStep(svc, nil, now); got != want {
			t.Errorf("next step = %q, want %q", got, want)
		}
	}
}
