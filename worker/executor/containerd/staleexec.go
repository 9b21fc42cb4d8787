package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"
)

// execDir returns the directory for the pipes of a task's checks and exec commands. It is in the
// run directory, so the next daemon can find the checks that a crashed daemon left behind.
func execDir(runDir, taskID string) string { return filepath.Join(runDir, "exec", taskID) }

// staleExecs lists, by task, the IDs of the checks that were running when the previous daemon
// crashed.
func staleExecs(runDir string) (map[string][]string, error) {
	// "exec/TASK/RANDOM/ID-stdout", as containerd's client names them
	pipes, err := filepath.Glob(filepath.Join(execDir(runDir, "*"), "*", "*-stdout"))
	if err != nil {
		return nil, fmt.Errorf("list pipes of health checks: %w", err)
	}
	stale := make(map[string][]string)
	for _, path := range pipes {
		task := filepath.Base(filepath.Dir(filepath.Dir(path)))
		stale[task] = append(stale[task], strings.TrimSuffix(filepath.Base(path), "-stdout"))
	}
	return stale, nil
}

// endStaleExecs cleans up the health checks that the previous daemon left behind in a task. It runs once per task.
// Nothing else would remove these checks: only the daemon enforces their timeout, and containerd keeps exited processes
// until they are deleted.
func (x *Executor) endStaleExecs(ctx context.Context, taskID string) {
	x.mu.Lock()
	ids := x.stale[taskID]
	delete(x.stale, taskID)
	x.mu.Unlock()
	for _, id := range ids {
		if err := x.endStaleExec(ctx, taskID, id); err != nil {
			x.cfg.Log.WarnContext(ctx, "cannot clean up a health check left by the previous daemon", "task", taskID, "err", err)
		}
	}
}

// staleTimeout limits how long a killed check may take to exit.
const staleTimeout = 5 * time.Second

func (x *Executor) endStaleExec(ctx context.Context, taskID, id string) error {
	ctx, cancel := context.WithTimeout(ctx, staleTimeout)
	defer cancel()
	resp, err := x.tasks().Get(ctx, &tasks.GetRequest{ContainerID: taskID, ExecID: id})
	if err == nil && running(resp.GetProcess()) {
		killGroup(ctx, x.tasks(), taskID, id)
		_, err = x.tasks().Wait(ctx, &tasks.WaitRequest{ContainerID: taskID, ExecID: id})
	}
	if err == nil {
		_, err = x.tasks().DeleteProcess(ctx, &tasks.DeleteProcessRequest{ContainerID: taskID, ExecID: id})
	}
	if err = toErrdefs(err); err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	return removePipes(execDir(x.cfg.RunDir, taskID), id)
}

// removePipes removes the pipes of one check.
func removePipes(dir, id string) error {
	pipes, err := filepath.Glob(filepath.Join(dir, "*", id+"-stdout"))
	if err != nil {
		return err
	}
	var errs []error
	for _, path := range pipes {
		if err := os.RemoveAll(filepath.Dir(path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
