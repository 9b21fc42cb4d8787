package containerd

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/images"
)

const (
	// pauseSuffix follows the task ID in the ID of a pause container. The names of a pod's containers have no dot.
	pauseSuffix = ".sandbox.pause"
	// pausePath is the name under which muster-init only holds a PID namespace.
	pausePath = "/pause"
	// The user and the OOM score are those of Kubernetes' pause container.
	pauseUser, pauseOOMScore = 65535, -998
)

// ensurePause starts PID 1 of a pod whose containers share their processes, unless it is running.
func (x *Executor) ensurePause(ctx context.Context, t *clusterpb.Task) error {
	if !t.GetSpec().GetShareProcesses() {
		return nil
	}
	taskID, s := pod.TaskID(t.GetId()), x.sandboxOf(t.GetId())
	if err := x.sandboxes.Lock(ctx, string(s)); err != nil {
		return err
	}
	defer x.sandboxes.Unlock(string(s))
	id := taskID + pauseSuffix
	// Check the cgroup, because containerd may have lost track of the process.
	if isNamespace(s.pid()) && x.orphanPid(id) != 0 {
		return nil
	}
	if err := x.removePause(ctx, taskID); err != nil {
		return err
	}
	if err := s.createFile(s.pid()); err != nil { // first, because removePause checks for this file
		return err
	}
	if err := x.createPause(ctx, id, t); err != nil {
		return err
	}
	started, err := x.run(ctx, id)
	if err != nil {
		return err
	}
	return unix.Mount(fmt.Sprintf("/proc/%d/ns/pid", started.GetPid()), s.pid(), "", unix.MS_BIND, "")
}

// createPause creates a confined container with an empty root. A plain child of the daemon would expose the host's
// files to the pod, at /proc/1/root.
func (x *Executor) createPause(ctx context.Context, id string, of *clusterpb.Task) error {
	if x.cfg.Init == "" {
		return fmt.Errorf("this node has no muster-init next to its containerd or muster binary: %w", errdefs.ErrInvalidArgument)
	}
	users, err := x.userNamespace(ctx, of)
	if err != nil {
		return err
	}
	in := specInputs{
		task: &clusterpb.Task{Id: id, ServiceName: of.GetServiceName(), Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{
			Command: []string{pausePath}, ReadOnly: true, NoNewPrivileges: true, CapDrop: []string{spec.AllCapabilities},
			OomScoreAdj: pauseOOMScore, StopGracePeriod: pod.Main(of.GetSpec()).GetStopGracePeriod(),
		}}}},
		image: &images.Image{}, user: specs.User{UID: pauseUser, GID: pauseUser}, files: []specs.Mount{initMount(x.cfg.Init, pausePath)},
	}
	ociSpec, err := x.assemble(ctx, in, nil, func(ociSpec *specs.Spec) error {
		users.Apply(ociSpec, []string{pausePath})
		return nil
	})
	if err != nil {
		return err
	}
	if err := x.createRecord(ctx, containers.Container{ID: id, Labels: x.labels(in.task, in.image)}, ociSpec); err != nil {
		return err
	}
	root := &types.Mount{Type: "tmpfs", Source: "tmpfs", Options: []string{"size=64k"}}
	return x.createProcess(ctx, &tasks.CreateTaskRequest{ContainerID: id, Rootfs: []*types.Mount{root}})
}

// removePause removes the pause container, if any. The kernel then kills all processes in its PID namespace.
func (x *Executor) removePause(ctx context.Context, taskID string) error {
	namespace := x.sandboxOf(taskID).pid()
	if !exists(namespace) {
		return nil
	}
	if err := mount.UnmountAll(namespace, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("release the pod's PID namespace: %w", err)
	}
	return x.deleteContainer(ctx, taskID+pauseSuffix)
}
