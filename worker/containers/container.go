package containers

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/runconfig"
)

// container identifies one container of a task by its index in the task's spec.
type container struct {
	task *clusterpb.Task
	// observed is the task's status, which may be newer than the status in the task field.
	observed *clusterpb.TaskStatus
	index    int
	// standalone is nil for a task's container. For a standalone container, the task field holds a synthetic task that
	// describes the container.
	standalone *standalonepb.Container
}

// containersOf returns the containers of a task that have started, or are about to start.
func containersOf(t *clusterpb.Task, observed *clusterpb.TaskStatus) (list []container) {
	prepared := observed.GetState() >= lifecycle.Ready && !lifecycle.Ended(observed.GetState())
	for i := range t.GetSpec().GetContainers() {
		if c := (container{task: t, observed: observed, index: i}); prepared || c.started() {
			list = append(list, c)
		}
	}
	return list
}

func (c container) spec() *clusterpb.ContainerSpec { return pod.At(c.task.GetSpec(), c.index) }

func (c container) status() *clusterpb.ContainerStatus { return pod.StatusAt(c.observed, c.index) }

func (c container) id() string { return pod.ContainerID(c.task.GetId(), c.spec().GetName()) }

func (c container) distinctID() string { return pod.DistinctID(c.id()) }

func (c container) name() string {
	return cmp.Or(c.standalone.GetName(), pod.FullName(c.task, c.spec()))
}

func (c container) image() string { return pod.Pinned(c.task.GetImages(), c.spec().GetImage()) }

func (c container) started() bool { return c.status().GetState() != pod.Waiting }

func (c container) ended() bool {
	return pod.Ended(c.status()) || lifecycle.Ended(c.observed.GetState())
}

// narrowed returns a copy of the task with only this container, and with its templates and hostname
// expanded. A value that cannot be expanded is left as written. Such a value makes the task fail.
func (c container) narrowed(nodeName string) *clusterpb.Task {
	t := pod.Narrow(c.task, c.index)
	if c.standalone == nil { // only tasks have templates
		if expanded, err := spec.Expand(t, runconfig.Node(nodeName)); err == nil {
			t = expanded
		}
	}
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
