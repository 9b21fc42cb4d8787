package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

// This file replaces the responses of a containerd that hangs or cannot start. See "An unresponsive runtime" in DESIGN.md.

const (
	// responseTimeout is how long containerd may take to report an exit or its version.
	responseTimeout = 3 * time.Second
	// fallbackPeriod is how often the cgroups are read while a query to containerd is pending.
	fallbackPeriod = time.Second
	// shimQueries is how often the shim of an exited process is queried before it counts as hung. That takes about 30 s,
	// which is also containerd's limit at its start.
	shimQueries = 6
)

// withFallback runs a call to containerd and its fallback concurrently, and returns the first result. Both functions must
// return once their context is done.
func withFallback[T any](ctx context.Context, call, fallback func(context.Context) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, 2)
	for _, f := range []func(context.Context) (T, error){call, fallback} {
		go func() {
			value, err := f(ctx)
			results <- result{value, err}
		}()
	}
	first := <-results
	cancel()
	<-results
	return first.value, first.err
}

// onceTrue returns a fallback that yields a value once a condition holds. It costs nothing if containerd is prompt.
func onceTrue[T any](condition func() bool, value T) func(context.Context) (T, error) {
	return func(ctx context.Context) (zero T, _ error) {
		for wait.Sleep(ctx, fallbackPeriod) {
			if condition() {
				return value, nil
			}
		}
		return zero, context.Cause(ctx)
	}
}

// waitWithoutContainerd is the fallback of Wait. The kernel reports that the process has exited, and the shim has its status.
func (x *Executor) waitWithoutContainerd(ctx context.Context, containerID string) (executor.Exit, error) {
	process := newExitWatcher(x.orphanPid(containerID))
	defer process.close()
	if err := process.await(ctx); err != nil {
		return executor.Exit{}, err
	}
	exit, err := x.exitFromShim(ctx, containerID, process)
	if ctx.Err() != nil {
		return executor.Exit{}, context.Cause(ctx)
	}
	x.cfg.Log.WarnContext(ctx, "a container has exited, but containerd has not reported it", "container", containerID)
	for _, dir := range x.cgroupDirs(containerID) { // see killLeftovers
		if err := killProcesses(dir); err != nil {
			return executor.Exit{}, err
		}
	}
	if err != nil {
		return executor.Exit{}, err
	}
	exit.Message = x.terminationMessage(ctx, containerID, exit.Code)
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	exit.Reason = x.unexecutable(ctx, containerID, exit.Code)
	return exit, nil
}

// exitFromShim waits until the shim reports an exit. If the shim fails to, the kernel must have proved the exit.
func (x *Executor) exitFromShim(ctx context.Context, containerID string, process exitWatcher) (executor.Exit, error) {
	for query := 1; wait.Sleep(ctx, responseTimeout); query++ {
		state, err := x.shimState(ctx, containerID)
		if state.GetStatus() == taskpb.Status_STOPPED {
			return x.classifyExit(containerID, state.GetExitStatus()), nil
		}
		if recorded, found := x.recordedExit(containerID); found {
			return recorded.Exit, nil
		}
		if err == nil || process.fd < 0 || ctx.Err() != nil {
			continue
		}
		code, known := process.exitCode()
		switch isHung := errors.Is(err, context.DeadlineExceeded); {
		case known && !isHung:
			return x.classifyExit(containerID, uint32(code)), nil
		case !known && isHung: // the shim has reaped the process, and has the only copy of the status
		case query >= shimQueries && x.cfg.ShimSocket != nil:
			return x.abandonShim(ctx, containerID, process)
		}
	}
	return executor.Exit{}, context.Cause(ctx)
}

// abandonShim kills the shim of an exited process, which would otherwise block the container's release and restart.
func (x *Executor) abandonShim(ctx context.Context, containerID string, process exitWatcher) (executor.Exit, error) {
	code, known := process.exitCode()
	exit := x.classifyExit(containerID, uint32(code))
	if known {
		if err := x.writeExitRecord(containerID, Exit{Exit: exit, At: time.Now()}); err != nil {
			x.cfg.Log.WarnContext(ctx, "the exit status of a container may be lost", "container", containerID, "err", err)
		}
	}
	if err := killShims(containerID, x.cfg.Namespace, x.cfg.RunDir); err != nil {
		return executor.Exit{}, err
	}
	if !known {
		return executor.Exit{}, fmt.Errorf("process of task %s: %w", containerID, errdefs.ErrNotFound)
	}
	return exit, nil
}

// cgroupDirs lists a container's cgroup and its descendants in one hierarchy. It is empty if there is no such cgroup.
func (x *Executor) cgroupDirs(containerID string) []string {
	paths, _ := x.host.directories(x.cgroup(containerID))
	if len(paths) == 0 {
		return nil
	}
	return cgroupTree(paths[0])
}

// hasCgroup reports whether a container has a cgroup. It keeps one from its start until its release or a reboot.
func (x *Executor) hasCgroup(containerID string) bool {
	paths, err := x.host.directories(x.currentParent(containerID).Outer(containerID))
	return err != nil || len(paths) > 0
}

// hasNoProcess reports whether the kernel shows that no container of a task or standalone container has a process.
func (x *Executor) hasNoProcess(workloadID string) bool {
	mayHaveStarted := id.IsStandalone(workloadID) || exists(x.bootMarker(workloadID))
	if mayHaveStarted && !x.hasCgroup(workloadID) {
		return false // its cgroup may have another parent
	}
	all, err := x.host.containers(cgroup.Parent(x.cfg.CgroupParent))
	isPopulated := func(dir string) bool { return readFile(filepath.Join(dir, "cgroup.procs")) != "" }
	return err == nil && !slices.ContainsFunc(append(all, workloadID), func(container string) bool {
		return pod.TaskID(container) == workloadID && slices.ContainsFunc(x.cgroupDirs(container), isPopulated)
	})
}

// MayRun lists the tasks that may have a process, without a call to containerd. These are the tasks that have started
// since the host booted, and are not released.
func (x *Executor) MayRun() (taskIDs []string, err error) {
	containers, err := x.host.containers(cgroup.Parent(x.cfg.CgroupParent))
	if err != nil {
		return nil, err
	}
	for _, container := range containers {
		taskIDs = append(taskIDs, pod.TaskID(container))
	}
	markers, err := os.ReadDir(x.bootMarker(""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, marker := range markers {
		taskIDs = append(taskIDs, marker.Name())
	}
	slices.Sort(taskIDs)
	return x.owned(slices.Compact(taskIDs)), nil
}

// isResponding reports whether containerd responds in time. It ignores the end of ctx.
func (x *Executor) isResponding(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), responseTimeout)
	defer cancel()
	_, err := x.cfg.Client.Version(ctx)
	return err == nil
}
