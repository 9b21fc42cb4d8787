package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/cgroup"
)

// hierarchies lists the cgroup mount points: one for v2, one per controller for v1.
func (h host) hierarchies() ([]string, error) {
	if h.Unified {
		return []string{h.cgroups}, nil
	}
	entries, err := os.ReadDir(h.cgroups)
	if err != nil {
		return nil, fmt.Errorf("list cgroup hierarchies: %w", err)
	}
	var roots []string
	for _, e := range entries {
		roots = append(roots, filepath.Join(h.cgroups, e.Name()))
	}
	return roots, nil
}

// directories lists a cgroup's directory in each hierarchy in which it exists.
func (h host) directories(group string) (paths []string, err error) {
	roots, err := h.hierarchies()
	if err != nil {
		return nil, err
	}
	for _, root := range roots {
		if path := filepath.Join(root, group); exists(path) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// Lost returns a joined error with a part for each service with running containers that containerd does not track. It
// ignores tasks that are younger than start, which is the maximum duration of a task's start.
func Lost(ctx context.Context, x *Executor, start time.Duration) error {
	ids, err := x.host.containers(cgroup.Parent(x.cfg.CgroupParent))
	if ids = x.owned(ids); err != nil || len(ids) == 0 {
		return err
	}
	resp, err := x.tasks().List(x.inNamespace(ctx), &tasks.ListTasksRequest{})
	if err != nil {
		return fmt.Errorf("list processes: %w", toErrdefs(err))
	}
	lost := make(map[string]int)
	for _, id := range ids {
		known := slices.ContainsFunc(resp.GetTasks(), func(p *taskpb.Process) bool { return p.GetID() == id })
		if !known && time.Since(x.host.cgroupCreatedAt(x.cgroup(id))) >= start && x.orphanPid(id) != 0 {
			// The list also omits a task whose shim does not respond.
			if _, err := x.process(x.inNamespace(ctx), id); errdefs.IsNotFound(err) {
				record, _ := x.containers().Get(x.inNamespace(ctx), id) // without it, the service has no name
				lost[finding.Victim{Kind: finding.VictimService, Name: record.Labels[serviceLabel]}.Key()]++
			}
		}
	}
	const text = "containerd lost track of %d running containers of %s, as happens when its run directory is emptied: they keep running, without command health checks, until they are replaced"
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(lost)) {
		errs = append(errs, &finding.Error{Key: key, Text: fmt.Sprintf(text, lost[key], key)})
	}
	return errors.Join(errs...)
}

// cgroupCreatedAt returns a cgroup's creation time, or the zero time if it does not exist.
func (h host) cgroupCreatedAt(group string) (at time.Time) {
	paths, err := h.directories(group)
	if err != nil || len(paths) == 0 {
		return at
	}
	if info, err := os.Stat(paths[0]); err == nil {
		at = info.ModTime()
	}
	return at
}

// orphanPid returns the main PID of a task that containerd lost, or 0 if the task is not running. The main
// process is PID 1 of the task's PID namespace. If the task uses the host's or its pod's PID namespace, the main
// process is the oldest session leader.
func (x *Executor) orphanPid(taskID string) (pid uint32) {
	paths, err := x.host.directories(x.cgroup(taskID))
	if err != nil || len(paths) == 0 {
		return 0
	}
	oldest, shared := uint64(math.MaxUint64), exists(x.sandboxOf(taskID).pid())
	for _, dir := range cgroupTree(paths[0]) {
		for line := range strings.Lines(readFile(filepath.Join(dir, "cgroup.procs"))) {
			n, err := strconv.ParseUint(strings.TrimSpace(line), 10, 32)
			if err != nil {
				continue
			}
			first, onNode := isContainerInit(readFile(fmt.Sprintf("/proc/%d/status", n)))
			if first && oldest == math.MaxUint64 {
				pid = uint32(n)
			}
			if session, start := parseSessionAndStart(readFile(fmt.Sprintf("/proc/%d/stat", n))); (onNode || shared) && session == n && start < oldest {
				pid, oldest = uint32(n), start
			}
		}
	}
	return pid
}

// isContainerInit parses the content of /proc/PID/status. first reports whether the process is PID 1 of a PID namespace
// directly below the daemon's namespace. onNode reports whether the process is in the daemon's own PID namespace.
func isContainerInit(status string) (first, onNode bool) {
	for line := range strings.Lines(status) {
		if ids, ok := strings.CutPrefix(line, "NSpid:"); ok {
			fields := strings.Fields(ids)
			return len(fields) == 2 && fields[1] == "1", len(fields) == 1
		}
	}
	return false, false
}

// parseSessionAndStart parses a process's session ID and start time from /proc/PID/stat (proc(5)).
func parseSessionAndStart(stat string) (session, start uint64) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // the command name may contain any character
	if len(fields) < 20 {
		return 0, 0
	}
	session, _ = strconv.ParseUint(fields[3], 10, 32)
	start, _ = strconv.ParseUint(fields[19], 10, 64)
	return session, start
}

// signalOrphan sends a signal to the main process of a task that containerd lost. It does nothing
// if the process is not running.
func (x *Executor) signalOrphan(taskID string, sig syscall.Signal) error {
	pid := x.orphanPid(taskID)
	if pid == 0 {
		return nil
	}
	if err := syscall.Kill(int(pid), sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("send %v to process %d: %w", sig, pid, err)
	}
	return nil
}

// endOrphans cleans up a task that containerd has no record of. containerd loses its state and
// sockets if the run directory is emptied, or if it is killed while deleting the task. The shim and
// the processes keep running. An interrupted start can leave only runc's state, which would block all later starts.
func (x *Executor) endOrphans(taskID string) error {
	left, err := x.host.directories(x.cgroup(taskID))
	if err != nil {
		return err
	}
	runcState := filepath.Join(x.runcRoot(), x.cfg.Namespace, taskID)
	if len(left) == 0 && !exists(x.shimSocket(taskID)) && !exists(runcState) {
		return nil
	}
	x.cfg.Log.Warn("cleaning up a task that containerd has no record of: its start was interrupted, or containerd lost its state", "task", taskID)
	if err := killShims(taskID, x.cfg.Namespace, x.cfg.RunDir); err != nil {
		return err
	}
	deadline := time.Now().Add(cgroupEmptyTimeout)
	for _, path := range left {
		if err := killCgroup(path, deadline); err != nil {
			return fmt.Errorf("kill remaining processes of task %s: %w", taskID, err)
		}
	}
	if err := os.RemoveAll(runcState); err != nil {
		return fmt.Errorf("remove runc state of the container: %w", err)
	}
	return x.removeShimSocket(taskID)
}

// shimSocket returns the socket path of the task's shim, or "" if it is unknown.
func (x *Executor) shimSocket(taskID string) string {
	if x.cfg.ShimSocket == nil {
		return ""
	}
	return x.cfg.ShimSocket(taskID)
}

// removeShimSocket removes the socket that a killed shim left behind.
func (x *Executor) removeShimSocket(taskID string) error {
	path := x.shimSocket(taskID)
	if path == "" {
		return nil
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove shim socket: %w", err)
	}
	return nil
}

// killShims kills a task's shims, identified by their arguments. It only matches shims of a
// containerd whose socket is below runDir.
func killShims(taskID, namespace, runDir string) error {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return err
	}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil || !isShim(strings.Split(string(raw), "\x00"), taskID, namespace, runDir) {
			continue // exited, or not this task's shim
		}
		if err := killPid(filepath.Base(filepath.Dir(file))); err != nil {
			return fmt.Errorf("kill the shim of task %s: %w", taskID, err)
		}
	}
	return nil
}

// isShim reports whether a process with these arguments is a task's shim. The binary's "delete" command is not:
// containerd runs it after a shim has died, and keeps the container's bundle mounted if it fails.
func isShim(args []string, taskID, namespace, runDir string) bool {
	value := func(flag string) string {
		i := slices.Index(args, flag)
		if i < 0 || i+1 >= len(args) {
			return ""
		}
		return args[i+1]
	}
	return filepath.Base(args[0]) == "containerd-shim-runc-v2" && !slices.Contains(args, "delete") && value("-id") == taskID &&
		value("-namespace") == namespace && strings.HasPrefix(value("-address"), runDir+"/")
}

// cgroupTree lists a cgroup's directory and its subdirectories, innermost first. The list is empty if
// the cgroup does not exist.
func cgroupTree(path string) (dirs []string) {
	//nolint:errcheck // directories that disappear are skipped
	filepath.WalkDir(path, func(dir string, e fs.DirEntry, err error) error {
		if err != nil {
			return fs.SkipDir
		}
		if e.IsDir() {
			dirs = append(dirs, dir)
		}
		return nil
	})
	slices.Reverse(dirs)
	return dirs
}

// killCgroup kills all processes in a cgroup and its descendants, including any forked in the
// meantime, and removes the cgroups.
func killCgroup(path string, deadline time.Time) error {
	for ; ; <-time.After(20 * time.Millisecond) {
		var errs []error
		for _, dir := range cgroupTree(path) {
			errs = append(errs, killProcesses(dir), removeCgroup(dir, time.Time{}))
		}
		err := errors.Join(errs...)
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// killProcesses kills the processes that are in one cgroup.
func killProcesses(dir string) error {
	for pid := range strings.Lines(readFile(filepath.Join(dir, "cgroup.procs"))) {
		if err := killPid(strings.TrimSpace(pid)); err != nil {
			return err
		}
	}
	return nil
}

// killPid kills a process. It is not an error if the process has already exited.
func killPid(pid string) error {
	n, err := strconv.Atoi(pid)
	if err != nil || n <= 1 {
		return fmt.Errorf("cannot kill invalid process id %q", pid)
	}
	if err := syscall.Kill(n, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("kill process %d: %w", n, err)
	}
	return nil
}
