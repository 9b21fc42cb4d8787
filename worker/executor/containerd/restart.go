package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/tasklog"
)

var _ executor.Restarter = (*Executor)(nil)

// Reset implements executor.Restarter.
func (x *Executor) Reset(ctx context.Context, id string) error {
	release, err := x.releasing.acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	ctx = x.inNamespace(ctx)
	if err := x.deleteContainer(ctx, id); err != nil {
		return err
	}
	x.awaitOutput(ctx, id)
	return nil
}

// Image implements executor.Restarter.
func (x *Executor) Image(ctx context.Context, id string) (image string, err error) {
	err = withRetry(ctx, func() error {
		record, err := x.containers().Get(x.inNamespace(ctx), id)
		image = record.Labels[imageLabel]
		return err
	})
	return image, err
}

// awaitOutput waits until the output of an exited process is stored, so that it precedes the next process's output.
func (x *Executor) awaitOutput(ctx context.Context, id string) {
	draining, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := tasklog.AwaitDrained(draining, x.cfg.RunDir, id); err != nil {
		x.cfg.Log.WarnContext(ctx, "the last output of the container may be delayed", "container", id, "err", err)
	}
}

// Rebooted implements executor.Restarter. A task can have processes but no marker, if an earlier release started it or
// the run directory was emptied.
func (x *Executor) Rebooted(ctx context.Context, ids []string) (bool, error) {
	if exists(x.bootMarker(pod.TaskID(ids[0]))) {
		return false, nil
	}
	return withFallback(ctx,
		func(ctx context.Context) (bool, error) { return x.lacksProcesses(ctx, ids) },
		onceTrue(func() bool { return !slices.ContainsFunc(ids, x.hasCgroup) }, true))
}

// lacksProcesses reports whether none of a task's containers has a process. Otherwise it restores the boot marker.
func (x *Executor) lacksProcesses(ctx context.Context, ids []string) (bool, error) {
	for _, id := range ids {
		_, err := x.mayBeRunning(x.inNamespace(ctx), id)
		if err == nil || x.orphanPid(id) != 0 {
			x.markBoot(ctx, id)
			return false, nil
		}
		if !errdefs.IsNotFound(err) {
			return false, fmt.Errorf("look up the process: %w", err)
		}
	}
	return true, nil
}

// bootMarker returns the path of a directory that exists from the start of a task until its release or a reboot.
func (x *Executor) bootMarker(taskID string) string {
	return filepath.Join(x.cfg.RunDir, "started", taskID)
}

// markBoot creates the boot marker of a container's task.
func (x *Executor) markBoot(ctx context.Context, id string) {
	if err := os.MkdirAll(x.bootMarker(pod.TaskID(id)), 0o700); err != nil {
		x.cfg.Log.WarnContext(ctx, "a restarted daemon may repeat the task's init containers", "container", id, "err", err)
	}
}
