package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/api/services/tasks/v1"
	taskpb "github.com/containerd/containerd/api/types/task"

	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/tasklog"
)

// List implements executor.Executor. It lists a task as long as Release or Remove still has something to free: a
// process, a container, a snapshot, a network namespace, files, pipes or logs.
func (x *Executor) List(ctx context.Context) ([]executor.Found, error) {
	ctx = x.inNamespace(ctx)
	found := make(map[string]executor.Found)
	for _, trace := range []func(context.Context) ([]string, error){x.containerIDs, x.networkIDs, x.fileIDs} {
		ids, err := trace(ctx)
		if err != nil {
			return nil, err
		}
		for _, id := range x.owned(ids) {
			found[id] = executor.Found{TaskID: id}
		}
	}
	var processes []*taskpb.Process
	err := withRetry(ctx, func() error {
		resp, err := x.tasks().List(ctx, &tasks.ListTasksRequest{})
		processes = resp.GetTasks()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	for _, p := range processes {
		if _, ours := found[p.GetID()]; !ours {
			continue // a standalone container or a build step
		}
		one := executor.Found{TaskID: p.GetID(), Running: running(p)}
		if one.Running {
			one.Pid = p.GetPid()
		}
		found[one.TaskID] = one
	}
	list := make([]executor.Found, 0, len(found))
	for _, one := range found {
		list = append(list, one)
	}
	slices.SortFunc(list, func(a, b executor.Found) int { return cmp.Compare(a.TaskID, b.TaskID) })
	return list, nil
}

func (x *Executor) containerIDs(ctx context.Context) ([]string, error) {
	var ids []string
	err := withRetry(ctx, func() error {
		list, err := x.containers().List(ctx, fmt.Sprintf("labels.%q", taskLabel))
		for _, c := range list {
			ids = append(ids, c.ID)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	return x.owned(ids), nil
}

func (x *Executor) networkIDs(context.Context) ([]string, error) {
	ids, err := x.cfg.Network.Attached()
	if err != nil {
		return nil, fmt.Errorf("list networks of tasks: %w", err)
	}
	return ids, nil
}

// fileIDs lists the tasks that have files, secrets, mounts, pipes or logs. Snapshots are not listed separately: a task
// that has a snapshot is found through its files. The files are created right after the snapshot, so a snapshot without
// files is very rare. Such a snapshot is reused if the container is created again.
func (x *Executor) fileIDs(context.Context) ([]string, error) {
	ids, err := tasklog.Tasks(x.cfg.StateDir)
	if err != nil {
		return nil, err
	}
	piped, err := tasklog.PipeTasks(x.cfg.RunDir)
	if err != nil {
		return nil, fmt.Errorf("list pipes: %w", err)
	}
	kept, err := x.cfg.Files.Tasks()
	if err != nil {
		return nil, err
	}
	mounting, err := x.cfg.Volumes.Tasks()
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(filepath.Join(x.cfg.StateDir, "tasks"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list files of tasks: %w", err)
	}
	for _, e := range entries {
		ids = append(ids, e.Name())
	}
	return slices.Concat(ids, piped, kept, mounting), nil
}

// running reports whether the process has started and not yet exited.
func running(p *taskpb.Process) bool {
	switch p.GetStatus() {
	case taskpb.Status_RUNNING, taskpb.Status_PAUSED, taskpb.Status_PAUSING:
		return true
	default:
		return false
	}
}

// stopped reports whether the process has exited.
func stopped(p *taskpb.Process) bool { return p.GetStatus() == taskpb.Status_STOPPED }
