package containers

import (
	"context"
	"time"

	"github.com/muster/muster/internal/task/inplace"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/lifecycle"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/runconfig"
	"github.com/muster/muster/worker/task"
)

// waitPeriod is the polling interval while waiting for a container.
const waitPeriod = 100 * time.Millisecond

// taskKind implements kind for the containers of one task.
type taskKind struct {
	server *Server
	// controller retains the exit status even after the node has deleted the task. It is nil for another node's task,
	// whose containers are only located.
	controller *task.Controller
}

// ofTasks returns the containers of the node's tasks.
func (s *Server) ofTasks() (list []container) {
	if s.Controllers == nil {
		return nil
	}
	for _, controller := range s.Controllers() {
		now := controller.Snapshot()
		list = append(list, taskKind{s, controller}.containers(now.Task, now.Status)...)
	}
	return list
}

// containers returns the containers of a task that have started, or are about to start.
func (k taskKind) containers(t *clusterpb.Task, observed *clusterpb.TaskStatus) (list []container) {
	prepared := observed.GetState() >= lifecycle.Ready && !lifecycle.Ended(observed.GetState())
	for i := range t.GetSpec().GetContainers() {
		if c := (container{task: t, observed: observed, index: i, kind: k}); prepared || c.started() {
			list = append(list, c)
		}
	}
	return list
}

func (taskKind) name(c container) string { return pod.FullName(c.task, c.spec()) }

func (taskKind) expand(t *clusterpb.Task, nodeName string) *clusterpb.Task {
	if expanded, err := spec.Expand(t, runconfig.Node(nodeName)); err == nil {
		return expanded
	}
	return t
}

func (taskKind) describe(*containerspb.Container) {}

func (taskKind) addDetails(*containerspb.Container, images.Stored) error { return nil }

func (k taskKind) readLog(ctx context.Context, c container, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error {
	return k.server.Logs.Read(ctx, c.id(), opts, emit)
}

func (k taskKind) wait(ctx context.Context, c container, r *containerspb.WaitContainerRequest) (*clusterpb.ContainerStatus, error) {
	removed, restarts := r.GetRemoved(), c.status().GetRestarts()
	if r.Restarts != nil {
		restarts = r.GetRestarts()
	}
	for !c.ended() || removed && k.server.Controllers()[c.task.GetId()] != nil {
		// A restart in place does not prolong the wait. After a kill, the process may exit before the wait begins.
		if !removed && (pod.AwaitsRestart(c.status()) || c.status().GetRestarts() > restarts) {
			return inplace.Exited(c.status()), nil
		}
		if !wait.Sleep(ctx, waitPeriod) {
			return nil, ctx.Err()
		}
		c.observed = k.controller.Snapshot().Status
	}
	return c.status(), nil
}
