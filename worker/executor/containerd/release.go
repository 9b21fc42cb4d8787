package containerd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/userns"
	"github.com/muster/muster/worker/tasklog"
)

const (
	// killTimeout is how long a killed process may take to exit. The exit is slow only if the process is
	// stuck in the kernel.
	killTimeout = 10 * time.Second
	// deleteTimeout limits how long deleting a shim may take after its process has exited.
	deleteTimeout = 10 * time.Second
)

// Release implements executor.Executor. The order matters: each resource is freed after the steps
// that need it, so an interrupted release can be retried.
func (x *Executor) Release(ctx context.Context, taskID string) error {
	release, err := x.releasing.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	ctx = x.inNamespace(ctx)
	if err := x.deleteContainer(ctx, taskID); err != nil {
		return err
	}
	for _, dir := range []string{x.bootMarker(taskID), x.groupMarkers(taskID)} {
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("remove markers: %w", err)
		}
	}
	if pod.TaskID(taskID) == taskID { // the main container
		if err := x.removePause(ctx, taskID); err != nil {
			return err
		}
		if err := x.cfg.Network.Detach(ctx, taskID); err != nil {
			return fmt.Errorf("detach network: %w", err)
		}
	}
	if err := tasklog.RemovePipes(x.cfg.RunDir, taskID); err != nil {
		return fmt.Errorf("remove pipes: %w", err)
	}
	if err := os.RemoveAll(execDir(x.cfg.RunDir, taskID)); err != nil {
		return fmt.Errorf("remove pipes of health checks: %w", err)
	}
	if err := x.cfg.Files.Release(taskID); err != nil {
		return fmt.Errorf("remove secrets of the container: %w", err)
	}
	err = x.cfg.Volumes.Release(taskID, func(n int) error {
		err := withRetry(ctx, func() error { return x.snapshots().Remove(ctx, viewKey(taskID, n)) })
		if errdefs.IsNotFound(err) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := cmp.Or(userns.Release(x.taskDir(taskID)), unmountPodVolumes(x.taskDir(taskID))); err != nil {
		return err
	}
	if err := os.RemoveAll(x.taskDir(taskID)); err != nil {
		return fmt.Errorf("remove files of the container: %w", err)
	}
	x.cfg.Gate.Delete(taskID)
	return nil
}

// deleteContainer deletes the process, the container record and the root file system.
func (x *Executor) deleteContainer(ctx context.Context, taskID string) error {
	if err := x.deleteTask(ctx, taskID); err != nil {
		return err
	}
	err := withRetry(ctx, func() error { return x.containers().Delete(ctx, taskID) })
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete container: %w", err)
	}
	err = withRetry(ctx, func() error { return x.snapshots().Remove(ctx, rootKey(taskID)) })
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove root file system: %w", err)
	}
	return nil
}

// deleteTask kills the process and deletes its shim and cgroups.
func (x *Executor) deleteTask(ctx context.Context, taskID string) error {
	if err := x.cgroupTreeOf(taskID).Remove(ctx, taskID, func() error { return x.deleteProcess(ctx, taskID) }); err != nil {
		return err
	}
	return x.deleteExitRecord(taskID)
}

func (x *Executor) deleteProcess(ctx context.Context, taskID string) error {
	p, err := x.mayBeRunning(ctx, taskID)
	if errdefs.IsNotFound(err) {
		return x.endOrphans(taskID)
	}
	if err != nil {
		return fmt.Errorf("look up the process: %w", err)
	}
	if p {
		if err := x.kill(ctx, taskID, syscall.SIGKILL); err != nil {
			return err
		}
		wait, cancel := context.WithTimeout(ctx, killTimeout)
		defer cancel()
		if _, err := x.waitWithContainerd(wait, taskID); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("wait for the process to exit: %w", err)
		}
	}
	x.killLeftovers(ctx, taskID) // they would keep the output open, which blocks the delete
	// Do not let ctx cancel the delete. containerd drops its record of a task before the shim has exited. If a daemon
	// shutdown canceled the delete at that point, the shim would keep running untracked.
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()
	err = withRetry(detached, func() error {
		_, err := x.tasks().Delete(detached, &tasks.DeleteTaskRequest{ContainerID: taskID})
		return err
	})
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete process: %w", err)
	}
	return x.removeShimSocket(taskID)
}

// mayBeRunning reports whether the task's process may still be running.
func (x *Executor) mayBeRunning(ctx context.Context, taskID string) (alive bool, err error) {
	err = withRetry(ctx, func() error {
		p, err := x.process(ctx, taskID)
		alive = err == nil && !stopped(p)
		return err
	})
	return alive, err
}

// Remove implements executor.Executor.
func (x *Executor) Remove(ctx context.Context, taskID string) error {
	if err := x.Release(ctx, taskID); err != nil {
		return err
	}
	return x.cfg.Logs.Remove(taskID)
}
