package containers

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/inplace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/lifecycle"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/runconfig"
)

// container identifies one container of a task by its index in the task's spec. A standalone container has a synthetic
// task that describes it.
type container struct {
	task *clusterpb.Task
	// observed is the task's status, which may be newer than the status in the task field.
	observed *clusterpb.TaskStatus
	index    int
	kind     kind
}

// kind is the behavior in which the container of a task and a standalone container differ.
type kind interface {
	name(c container) string
	// expand returns a narrowed task with its templates expanded.
	expand(t *clusterpb.Task, nodeName string) *clusterpb.Task
	// describe adds the kind's fields to a list entry. addDetails adds the fields that only GetContainer returns.
	describe(out *containerspb.Container)
	addDetails(out *containerspb.Container, img images.Stored) error
	readLog(ctx context.Context, c container, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error
	// wait returns the container's last status once it has exited or, on request, once it has been removed.
	wait(ctx context.Context, c container, r *containerspb.WaitContainerRequest) (*clusterpb.ContainerStatus, error)
}

func (c container) spec() *clusterpb.ContainerSpec { return pod.At(c.task.GetSpec(), c.index) }

func (c container) status() *clusterpb.ContainerStatus { return pod.StatusAt(c.observed, c.index) }

func (c container) id() string { return pod.ContainerID(c.task.GetId(), c.spec().GetName()) }

func (c container) distinctID() string { return pod.DistinctID(c.id()) }

func (c container) name() string { return c.kind.name(c) }

func (c container) image() string { return pod.Pinned(c.task.GetImages(), c.spec().GetImage()) }

func (c container) started() bool { return inplace.HasStarted(c.status()) }

func (c container) ended() bool {
	return pod.Ended(c.status()) || lifecycle.Ended(c.observed.GetState())
}

// narrowed returns a copy of the task with only this container, and with its templates and hostname
// expanded. A value that cannot be expanded is left as written. Such a value makes the task fail.
func (c container) narrowed(nodeName string) *clusterpb.Task {
	t := c.kind.expand(pod.Narrow(c.task, c.index), nodeName)
	if named, err := runconfig.WithMachineHostname(t); err == nil {
		t = named
	}
	t = proto.CloneOf(t)
	t.Spec.Hostname, t.Status = runconfig.Hostname(t), proto.CloneOf(c.observed)
	t.Status.Health, t.Status.Containers = pod.Health(c.observed, c.index), nil
	if c.started() {
		t.Status.Containers = []*clusterpb.ContainerStatus{c.status()}
	}
	return t
}
