package containerd

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/program"
)

// waitRetryDelay is the retry delay when containerd is unavailable.
const waitRetryDelay = 100 * time.Millisecond

// Wait implements executor.Executor. It also reports an exit while containerd or the shim does not respond.
func (x *Executor) Wait(ctx context.Context, taskID string) (executor.Exit, error) {
	return withFallback(x.inNamespace(ctx),
		func(ctx context.Context) (executor.Exit, error) {
			exit, err := x.waitWithContainerd(ctx, taskID)
			return exit.Exit, err
		},
		func(ctx context.Context) (executor.Exit, error) { return x.waitWithoutContainerd(ctx, taskID) })
}

// waitWithContainerd waits until containerd reports an exit. The shim stores the status until the task is released. If
// containerd has discarded the status or lost track of the process, the status comes from recordExits or from the kernel.
func (x *Executor) waitWithContainerd(ctx context.Context, taskID string) (Exit, error) {
	process := exitWatcher{fd: -1}
	if p, err := x.process(ctx, taskID); err == nil && running(p) {
		process = newExitWatcher(p.GetPid())
	}
	defer func() { process.close() }()
	x.endStaleExecs(ctx, taskID)
	for {
		resp, err := x.tasks().Wait(ctx, &tasks.WaitRequest{ContainerID: taskID})
		if err == nil {
			if !x.cfg.Standalone { // the ID of a standalone container may already belong to its next run
				x.killLeftovers(ctx, taskID)
			}
			exit := x.classifyExit(taskID, resp.GetExitStatus())
			return Exit{Exit: x.explainExit(ctx, taskID, exit), At: resp.GetExitedAt().AsTime()}, nil
		}
		if ctx.Err() != nil {
			return Exit{}, context.Cause(ctx)
		}
		err = toErrdefs(err)
		if errdefs.IsNotFound(err) {
			if recorded, found := x.recordedExit(taskID); found {
				return Exit{Exit: x.explainExit(ctx, taskID, recorded.Exit), At: recorded.At}, nil
			}
			if process.fd < 0 {
				process = newExitWatcher(x.orphanPid(taskID))
			}
			if err := process.await(ctx); err != nil {
				return Exit{}, err
			}
		}
		if code, ok := process.exitCode(); ok && errdefs.IsNotFound(err) {
			return Exit{Exit: executor.Exit{Code: code, Message: x.terminationMessage(ctx, taskID, code)}, At: time.Now()}, nil
		}
		if errdefs.IsNotFound(err) {
			return Exit{}, fmt.Errorf("process of task %s: %w", taskID, errdefs.ErrNotFound)
		}
		x.cfg.Log.DebugContext(ctx, "will wait for the process again", "task", taskID, "err", err)
		if !wait.Sleep(ctx, waitRetryDelay) {
			return Exit{}, context.Cause(ctx)
		}
	}
}

// classifyExit adds the facts that only the container's cgroup has. containerd removes the cgroup with the process.
func (x *Executor) classifyExit(id string, status uint32) executor.Exit {
	exit := executor.Exit{
		Code: int32(status),
		// If only a child process was OOM-killed, the task does not count as OOM-killed.
		OOMKilled: status == killed && x.oomKilled(id),
	}
	exit.NodeOOM = exit.OOMKilled && cgroup.KilledByNode(x.host.cgroups, x.currentParent(id).Outer(id))
	return exit
}

// explainExit adds the facts that the container's files have.
func (x *Executor) explainExit(ctx context.Context, id string, exit executor.Exit) executor.Exit {
	exit.Reason = x.unexecutable(ctx, id, exit.Code)
	exit.Message = x.terminationMessage(ctx, id, exit.Code)
	return exit
}

// killLeftovers kills the processes that have outlived a container's main process, as they can in a shared PID
// namespace. The shim omits this step if the main process exits before its start call has returned.
func (x *Executor) killLeftovers(ctx context.Context, id string) {
	paths, _ := x.host.directories(x.cgroup(id))
	if len(paths) == 0 || readFile(filepath.Join(paths[0], "cgroup.procs")) == "" {
		return
	}
	if _, err := x.tasks().Kill(ctx, &tasks.KillRequest{ContainerID: id, Signal: uint32(syscall.SIGKILL), All: true}); err != nil {
		x.cfg.Log.DebugContext(ctx, "cannot kill the remaining processes", "container", id, "err", err)
	}
}

// notExecuted is the exit code when runc has created a process, but the process fails to exec its binary. Applications
// can also exit with this code.
const notExecuted = 255

// unexecutable returns the reason why a task's binary cannot be executed, or "" if nothing is wrong with
// it. It inspects the binary only if the task's runtime reports a failed exec with this exit code.
func (x *Executor) unexecutable(ctx context.Context, taskID string, code int32) (reason string) {
	crunCode := code == crun.NotExecuted && x.cfg.Crun.Enabled()
	if code != notExecuted && !crunCode {
		return ""
	}
	spec, err := x.storedSpec(ctx, taskID)
	if err != nil || crunCode && !crun.IsAdapted(spec) {
		return ""
	}
	layers, err := x.snapshots().Mounts(ctx, rootKey(taskID))
	if err != nil {
		return ""
	}
	_ = mount.WithReadonlyTempMount(ctx, layers, func(root string) error {
		reason = program.Unexecutable(root, spec)
		return nil
	})
	return reason
}
