package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

// sweeper removes containers that belong to no assigned task. Such containers are left behind by a daemon that lost its
// state or stopped between two steps.
type sweeper struct {
	tasks    *tasks
	executor executor.Executor
	log      *slog.Logger
	due      wait.Signal // signaled when managers have sent a full set of assignments
	spared   sync.Map    // the IDs of the tasks of running backup tests
}

func (s *sweeper) run(ctx context.Context) error {
	b := wait.Jittered(500*time.Millisecond, time.Minute)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.due:
		}
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			d := b.Next()
			s.log.WarnContext(ctx, "cannot check for unknown tasks: will retry", "in", d, "err", err)
			if wait.Sleep(ctx, d) {
				s.due.Notify()
			}
			continue
		}
		b.Reset()
	}
}

func (s *sweeper) sweep(ctx context.Context) error {
	before := s.tasks.snapshots()
	found, err := s.executor.List(ctx)
	if err != nil {
		return err
	}
	var failed error
	stuck := make(map[string]bool)
	for _, f := range slices.Backward(found) { // remove the main container of a pod last
		// Skip tasks that were known before or after the listing. A new task is registered before its resources exist,
		// so if the listing includes it, it is known by now. A task that was known only before the listing is being
		// removed by its controller.
		id := pod.TaskID(f.TaskID)
		_, spared := s.spared.Load(id)
		if _, was := before[id]; was || spared || stuck[id] || s.tasks.has(id) {
			continue
		}
		s.log.InfoContext(ctx, "removing a task that is unknown to the managers", "task", f.TaskID, "running", f.Running)
		if err := s.executor.Remove(ctx, f.TaskID); err != nil && !errdefs.IsNotFound(err) {
			// Continue after a failure, so that the other containers are still removed.
			failed = errors.Join(failed, err)
			stuck[id] = true
		}
	}
	return failed
}
