package task

import (
	"cmp"
	"context"
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

// followImages restarts the running containers whose images have changed, except for init containers. It also ends the
// backoffs that a new image, image source or login may have made pointless. It returns the spec that it has applied.
func (w *watcher) followImages(ctx context.Context, before *clusterpb.TaskSpec) *clusterpb.TaskSpec {
	now := w.Snapshot()
	for i, p := range w.processes {
		c := pod.At(now.Task.GetSpec(), i)
		switch current := w.phaseOf(i); {
		case current == delayed:
			p.due = p.failedPreparations > 0 || c.GetImage() != pod.At(before, i).GetImage()
		case current != live, c.GetRole() == pod.Init, now.Status.GetPaused():
		case w.runsOldImage(ctx, i):
			w.update(func(s *clusterpb.TaskStatus) { statusOf(s, i).StopReason = kubepod.ImageChanged })
		}
	}
	return now.Task.GetSpec()
}

// runsOldImage returns false once the process of container i has exited, even if the runtime does not respond.
func (c *Controller) runsOldImage(ctx context.Context, i int) bool {
	ctx, cancel := cancelOnClose(ctx, c.processes[i].done)
	defer cancel()
	return c.hasOldImage(ctx, i) && c.isRunning(ctx, i)
}

// hasOldImage reports whether container i exists, and was created from another image than the assignment names.
func (c *Controller) hasOldImage(ctx context.Context, i int) (old bool) {
	want := c.Snapshot().Task.GetSpec()
	if !pod.IsKubernetes(want) || !c.cfg.canRestart() {
		return false
	}
	c.retryUntilDone(ctx, "look up the image", func(ctx context.Context) error {
		have, err := c.cfg.Restarter.Image(ctx, c.processes[i].id)
		old = err == nil && cmp.Or(have, pod.At(c.initial, i).GetImage()) != pod.At(want, i).GetImage()
		return err
	})
	return old
}

// isRunning asks the runtime about container i, which may have finished its work while the daemon was down.
func (c *Controller) isRunning(ctx context.Context, i int) (running bool) {
	c.retryUntilDone(ctx, "look for processes", func(ctx context.Context) error {
		all, err := c.cfg.Executor.List(ctx)
		running = slices.ContainsFunc(all, func(f executor.Found) bool { return f.TaskID == c.processes[i].id && f.Running })
		return err
	})
	return running
}

// prepareToStart creates container i, unless Controller.prepare has done so with the current image.
func (c *Controller) prepareToStart(ctx context.Context, t *clusterpb.Task, i int) error {
	p, old := c.processes[i], c.hasOldImage(ctx, i)
	if old {
		if err := c.cfg.Restarter.Reset(ctx, p.id); err != nil {
			return err
		}
	}
	if old || p.failedPreparations > 0 || isPreparedLate(t.GetSpec(), i) || pod.AwaitsRestart(pod.StatusAt(c.Snapshot().Status, i)) {
		return c.prepareContainer(ctx, t, i)
	}
	return nil
}
