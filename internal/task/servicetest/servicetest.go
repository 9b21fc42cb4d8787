// Package servicetest builds services and tasks for the tests of code that waits for a rollout.
package servicetest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Start is the base time of the services and tasks.
var Start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// ParseTasks parses "SLOT:STATE@SPECVERSION" words. A trailing "!" marks a task whose desired state
// became shutdown before it exited. A trailing "." marks a task whose desired state became shutdown
// after it exited. A trailing "c" marks a canary. Each task is newer than the previous ones.
func ParseTasks(t *testing.T, s string) (tasks []*clusterpb.Task) {
	t.Helper()
	for i, word := range strings.Fields(s) {
		task := &clusterpb.Task{
			Id: fmt.Sprintf("task%d", i), NodeId: "node", ServiceName: "web", Desired: lifecycle.Running,
			CreatedAt: timestamppb.New(Start.Add(time.Duration(i) * time.Second)),
			Spec:      &clusterpb.TaskSpec{}, Status: &clusterpb.TaskStatus{AppliedAt: timestamppb.New(Start.Add(time.Minute))},
		}
		if rest, gone := strings.CutSuffix(word, "!"); gone {
			word, task.Desired, task.DesiredAt = rest, lifecycle.Shutdown, timestamppb.New(Start)
		}
		if rest, left := strings.CutSuffix(word, "."); left {
			word, task.Desired, task.DesiredAt = rest, lifecycle.Shutdown, timestamppb.New(Start.Add(2*time.Minute))
		}
		if rest, canary := strings.CutSuffix(word, "c"); canary {
			word, task.Canary = rest, true
		}
		slot, rest, _ := strings.Cut(word, ":")
		state, version, _ := strings.Cut(rest, "@")
		n, err := strconv.ParseUint(slot, 10, 32)
		if err != nil {
			t.Fatal(err)
		}
		task.Slot = uint32(n)
		if task.SpecVersion, err = strconv.ParseUint(version, 10, 64); err != nil {
			t.Fatal(err)
		}
		task.Restarts = task.SpecVersion // each version has different content
		var ok bool
		if task.Status.State, ok = lifecycle.Parse(state); !ok {
			t.Fatalf("no state %q", state)
		}
		if lifecycle.Ended(task.Status.State) && task.Status.State != lifecycle.Complete {
			task.Status.Err = "exit 1"
		}
		tasks = append(tasks, task)
	}
	return tasks
}

// Service returns a replicated service named web, with a rollout in the given state.
func Service(replicas uint32, specVersion uint64, state clusterpb.UpdateStatus_State) *clusterpb.Service {
	svc := &clusterpb.Service{
		Id: "svc", Version: specVersion, SpecVersion: specVersion, Restarts: specVersion,
		Spec: &clusterpb.ServiceSpec{
			Name:   "web",
			Mode:   &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: replicas}},
			Task:   new(clusterpb.TaskSpec),
			Update: &clusterpb.UpdateConfig{Monitor: durationpb.New(0)},
		},
	}
	if state != clusterpb.UpdateStatus_STATE_UNSPECIFIED {
		svc.Update = &clusterpb.UpdateStatus{State: state, StartedAt: timestamppb.New(Start.Add(time.Duration(specVersion) * time.Hour))}
	}
	return svc
}

// Routed returns a view of a service whose routing is up to date on all nodes.
func Routed(svc *clusterpb.Service, tasks []*clusterpb.Task) *controlpb.FollowServiceResponse {
	return &controlpb.FollowServiceResponse{Service: svc, Tasks: tasks, Routed: true}
}
