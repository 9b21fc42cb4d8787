package containers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/task"
)

// runningTask returns a task of the service web whose main container and sidecar have both started.
func runningTask(id, node, hostname string) *clusterpb.Task {
	return &clusterpb.Task{
		Id: id, NodeId: node, ServiceName: "web", Slot: 1,
		Spec: &clusterpb.TaskSpec{Hostname: hostname, Containers: []*clusterpb.ContainerSpec{
			{Image: "nginx"},
			{Image: "envoy", Name: "proxy", Role: pod.Sidecar, RegistryAuth: "secret", Env: []string{"ON={{.Node.Hostname}}"}, Labels: map[string]string{"a": "spec"}},
		}},
		Status: &clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{State: pod.Running, Pid: 1}, {State: pod.Running, Pid: 2}}},
	}
}

func TestLocate(t *testing.T) {
	rejected := runningTask("xrejected", "here", "")
	rejected.Status = &clusterpb.TaskStatus{State: lifecycle.Rejected}
	controllers := make(map[string]*task.Controller)
	for _, own := range []*clusterpb.Task{runningTask("xone", "here", "web-{{.Node.Hostname}}"), runningTask("xtwo", "here", "web"), runningTask("xthree", "here", "web"), rejected} {
		controllers[own.GetId()] = task.New(task.Config{Log: slog.New(slog.DiscardHandler)}, &dispatchpb.TaskAssignment{Task: own}, own.GetStatus())
	}
	s := &Server{
		NodeName: "n1", Controllers: func() map[string]*task.Controller { return controllers },
		Elsewhere: slices.Values([]*clusterpb.Task{runningTask("xonefar", "there", ""), runningTask("yonder", "there", "")}),
	}
	for name, want := range map[string]string{
		"xone": "here xone <nil>", "xo": "here xone <nil>", "web.1.xtwo": "here xtwo <nil>", "web-n1": "here xone <nil>",
		"xone.proxy": "here xone.proxy", "web.1.xone.proxy": "here xone.proxy", pod.DistinctID("xone.proxy")[:12]: "here xone.proxy",
		"yond": "there yonder <nil>", "xt": "ambiguous",
		"yo": "no container", "web": "no container", "xrejected": "no container", "../xone": "no container",
	} {
		r, err := s.LocateContainer(t.Context(), &containerspb.LocateContainerRequest{Name: name})
		if got := fmt.Sprintln(r.GetNodeId(), r.GetContainerId(), err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestWaitSeesARestartThatPrecedesTheCall(t *testing.T) {
	own := runningTask("xone", "here", "")
	own.Status.Containers[0] = &clusterpb.ContainerStatus{
		State: pod.Running, Restarts: 1, LastExit: &clusterpb.ContainerExit{ExitCode: 7, StartedAt: timestamppb.Now()},
	}
	controller := task.New(task.Config{Log: slog.New(slog.DiscardHandler)}, &dispatchpb.TaskAssignment{Task: own}, own.GetStatus())
	s := &Server{Controllers: func() map[string]*task.Controller { return map[string]*task.Controller{"xone": controller} }}
	for restarts, want := range map[*uint32]int32{new(uint32(0)): 7, new(uint32(1)): 0, nil: 0} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			r, err := s.WaitContainer(ctx, &containerspb.WaitContainerRequest{ContainerId: "xone", Restarts: restarts})
			if r.GetStatus().GetExitCode() != want || errors.Is(err, context.DeadlineExceeded) != (want == 0) {
				t.Errorf("got %v, %v; want exit code %d, or a timeout for 0", r, err, want)
			}
		})
	}
}

func TestViewIncludesImageDefaults(t *testing.T) {
	var envoy images.Stored
	envoy.Config.Cmd, envoy.Config.Env, envoy.Config.User = []string{"envoy"}, []string{"PATH=/bin"}, "101"
	envoy.Config.Labels = map[string]string{"a": "image", "b": "image"}
	of := runningTask("xone", "here", "")
	got := viewer{nodeName: "n1", images: map[string]images.Stored{"envoy": envoy}}.view(container{task: of, observed: of.GetStatus(), index: 1, kind: taskKind{}}).GetTask()
	want := &clusterpb.ContainerSpec{
		Image: "envoy", Name: "proxy", Role: pod.Sidecar, Args: []string{"envoy"}, User: "101",
		Env: []string{"PATH=/bin", "HOSTNAME=xone", "ON=n1"}, Labels: map[string]string{"a": "spec", "b": "image"},
	}
	if !proto.Equal(pod.Main(got.GetSpec()), want) || pod.MainStatus(got.GetStatus()).GetPid() != 2 {
		t.Errorf("got %v", got)
	}
	if !proto.Equal(of, runningTask("xone", "here", "")) {
		t.Errorf("the node's own task was changed: %v", of)
	}
}
