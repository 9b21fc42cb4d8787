package engine

import (
	"cmp"

	"github.com/opencontainers/go-digest"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
)

// Task presents a container as a task with one container, its resolved mounts and its status. The caller may modify the
// task and its spec. It must not modify the messages inside the task's status, because those are shared with c.
func Task(c *standalonepb.Container) *clusterpb.Task {
	t := &clusterpb.Task{
		Id: c.GetId(), CreatedAt: c.GetCreatedAt(), ServiceName: c.GetName(), Spec: taskSpec(c.GetSpec(), c.GetMounts()),
		Status: &clusterpb.TaskStatus{
			State: taskState(c), Err: c.GetStatus().GetErr(), Health: c.GetStatus().GetHealth(), Paused: c.GetState() == paused,
			At:         cmp.Or(c.GetStatus().GetFinishedAt(), c.GetStatus().GetStartedAt(), c.GetCreatedAt()),
			Containers: []*clusterpb.ContainerStatus{c.GetStatus()},
		},
	}
	written := pod.Main(t.GetSpec()).GetImage()
	ref, err := image.Parse(written)
	// Parsing fails if the image was specified by ID. A placeholder name is then enough, because a reference with a
	// digest finds the image regardless of the name.
	if err != nil {
		ref, _ = image.Parse("image")
	}
	if content, err := digest.Parse(c.GetImageDigest()); err == nil {
		t.Images = []*clusterpb.ResolvedImage{{Image: written, Pinned: ref.Pin(content).Exact()}}
	}
	return t
}

func taskState(c *standalonepb.Container) clusterpb.TaskState {
	switch {
	case hasProcess(c):
		return lifecycle.Running
	case c.GetState() == created:
		return lifecycle.Ready
	case c.GetStatus().GetExitCode() == 0:
		return lifecycle.Complete
	}
	return lifecycle.Failed
}

// describe describes a container to the runtime, without the settings for one run.
func describe(c *standalonepb.Container, img *images.Image) containerd.Container {
	t := Task(c)
	// Unpin the image. An image mount must use the image that its name currently refers to, even if the container's own
	// image has the same name.
	t.Images = nil
	return containerd.Container{Task: t, Name: c.GetName(), Image: img, DomainName: c.GetSpec().GetDomainName(), Runtime: c.GetSpec().GetRuntime()}
}
