package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/host/apparmor"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/userns"
	"github.com/muster/muster/worker/internal/withhold"
)

// createProcess creates the shim, the cgroups and the process of a container. The process is paused before its first
// instruction. The cgroup driver and the AppArmor profile come from the container's stored spec rather than the current
// configuration, because an earlier daemon may have prepared the container.
func (x *Executor) createProcess(ctx context.Context, req *tasks.CreateTaskRequest) error {
	id := req.GetContainerID()
	ociSpec, err := x.storedSpec(ctx, id)
	if err != nil {
		return err
	}
	if err := apparmor.Ensure(ctx, ociSpec.Process.ApparmorProfile); err != nil {
		return err
	}
	// The container's root user must own the pipes. Otherwise it could not open /dev/stdout in a user namespace.
	root, err := userns.Root(x.taskDir(pod.TaskID(id)))
	if err != nil {
		return fmt.Errorf("build runc options: %w", err)
	}
	binary, stateDir, err := x.selectRuntime(ctx, id, ociSpec)
	if err != nil {
		return err
	}
	scoped := cgroup.IsScope(ociSpec)
	req.Options, err = typeurl.MarshalAnyToProto(&options.Options{
		BinaryName: binary, Root: stateDir, IoUid: root, IoGid: root, SystemdCgroup: scoped,
	})
	if err != nil {
		return fmt.Errorf("build runc options: %w", err)
	}
	if scoped {
		if err := x.cgroupTreeOf(id).Create(ctx, id); err != nil {
			return err
		}
	}
	if _, err := x.tasks().Create(ctx, req); err != nil {
		return redactCommand(err, ociSpec)
	}
	if err := x.cgroupTreeOf(id).Propagate(ctx, id); err != nil {
		x.cfg.Log.WarnContext(ctx, "the container's weights and memory reservation may have no effect", "container", id, "err", err)
	}
	// The daemon repeats this periodically for the same parent, and logs an error.
	_ = cgroup.NewTree(x.host.cgroups, cgroup.Parent(x.cfg.CgroupParent)).Reserve(ctx, x.cfg.MemoryReserve, "/proc")
	return nil
}

// selectRuntime returns the program that the shim calls for a new process, where "" is runc, and its state directory.
func (x *Executor) selectRuntime(ctx context.Context, id string, ociSpec *specs.Spec) (binary, stateDir string, err error) {
	crun, secrets := x.cfg.Crun.Binary(ociSpec), x.cfg.Files.Dir(id)
	if binary = crun; crun == "" {
		if binary, err = apparmor.RuncWrapper(ctx, x.cfg.StateDir, ociSpec.Process.ApparmorProfile); err != nil {
			x.cfg.Log.WarnContext(ctx, "the host's AppArmor profiles will also confine the container's health checks and execs", "container", id, "err", err)
		}
	}
	if binary, err = withhold.Runtime(secrets, binary); err != nil {
		return "", "", err
	}
	if wrapped := binary != crun; !wrapped || crun == "" {
		return binary, x.runcRoot(), nil
	}
	// crun stores a copy of the OCI spec, so its state belongs on the tmpfs of the secrets. A process that containerd
	// lost may have left state there.
	stateDir = filepath.Join(secrets, "crun")
	return binary, stateDir, os.RemoveAll(stateDir)
}
