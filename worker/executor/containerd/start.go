package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types"
	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/host/crun"
	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/tasklog"
)

// loggerTimeout is how long a start waits for a logger that is being restarted.
const loggerTimeout = time.Second

// Start implements executor.Executor. A process that has exited is not restarted; Wait returns its
// exit status.
func (x *Executor) Start(ctx context.Context, t *clusterpb.Task) (*clusterpb.ContainerStatus, error) {
	release, err := x.starting.acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx = x.inNamespace(ctx)
	x.markBoot(ctx, t.GetId())
	volume, err := x.newVolume(ctx, t.GetId())
	if err != nil {
		return nil, err
	}
	if exit, found := x.recordedExit(t.GetId()); found {
		return &clusterpb.ContainerStatus{Id: t.GetId(), ExitCode: exit.Code, NewVolume: volume}, nil
	}
	err = withRetry(ctx, func() error { return x.createTask(ctx, t) })
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return nil, fmt.Errorf("create process: %w", x.startError(err))
	}
	status, err := x.run(ctx, t.GetId())
	if err != nil {
		return nil, err
	}
	status.NewVolume = volume
	return status, nil
}

// createTask creates the shim and container, with the process paused before its first instruction.
// It returns AlreadyExists if they already exist.
func (x *Executor) createTask(ctx context.Context, t *clusterpb.Task) (err error) {
	done := x.cfg.Canary.observe(ctx, true)
	defer func() { done(err) }()
	if _, err := x.process(ctx, t.GetId()); !errdefs.IsNotFound(err) {
		if err == nil {
			err = fmt.Errorf("process of task %s: %w", t.GetId(), errdefs.ErrAlreadyExists)
		}
		return err
	}
	// An earlier process may still be running, untracked. It must not run alongside the new process.
	if err := x.endOrphans(t.GetId()); err != nil {
		return err
	}
	if err := x.ensurePause(ctx, t); err != nil {
		return fmt.Errorf("create the pod's PID namespace: %w", err)
	}
	mounts, err := x.snapshots().Mounts(ctx, rootKey(t.GetId()))
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	tty := pod.Main(t.GetSpec()).GetTty()
	stdin, err := x.openInput(t)
	if err != nil {
		return err
	}
	pipes := tasklog.PipesOf(x.cfg.RunDir, t.GetId(), tty)
	size, files := spec.LogLimits(t.GetSpec().GetLog())
	switch {
	case spec.KeepsLogs(t.GetSpec()):
	case x.cfg.Standalone: // needs pipes even without logs, so that clients can attach
		files = tasklog.NoFiles
	default:
		pipes = tasklog.Nowhere(tty, stdin != "")
	}
	hold, err := pipes.Create(tasklog.Limits{MaxSize: size, MaxFiles: files})
	if err != nil {
		return err
	}
	defer hold.Close()
	req := &tasks.CreateTaskRequest{ContainerID: t.GetId(), Terminal: tty, Stdin: stdin, Stdout: pipes.Stdout, Stderr: pipes.Stderr}
	for _, m := range mounts {
		req.Rootfs = append(req.Rootfs, &types.Mount{Type: m.Type, Source: m.Source, Target: m.Target, Options: m.Options})
	}
	if err := x.createProcess(ctx, req); err != nil {
		return err
	}
	// This wait is usually short, because the logger had time to open the pipes while the process was being created.
	if err := hold.Await(ctx, loggerTimeout); err != nil {
		x.cfg.Log.WarnContext(ctx, "the first output of the task may be lost", "task", t.GetId(), "err", err)
	}
	return nil
}

// openInput creates the stdin pipe of a container whose spec keeps stdin open. The shim forwards the input
// of attached users from this pipe. The shim holds the pipe open, so a client that leaves causes no EOF.
func (x *Executor) openInput(t *clusterpb.Task) (path string, err error) {
	if !pod.Main(t.GetSpec()).GetStdin() {
		return "", nil
	}
	path = x.inputPipe(t.GetId())
	if err := unix.Mkfifo(path, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", fmt.Errorf("create pipe %s: %w", path, err)
	}
	return path, nil
}

func (x *Executor) inputPipe(id string) string {
	return filepath.Join(x.taskDir(pod.TaskID(id)), id+".stdin")
}

// runcRoot returns runc's state directory, which is in muster's run directory rather than
// /run/containerd. crun shares it.
func (x *Executor) runcRoot() string { return filepath.Join(x.cfg.RunDir, "runc") }

// run starts the process that createTask created, unless it was already started.
func (x *Executor) run(ctx context.Context, taskID string) (*clusterpb.ContainerStatus, error) {
	startedAt := timestamppb.Now()
	resp, err := x.tasks().Start(ctx, &tasks.StartRequest{ContainerID: taskID})
	if err == nil {
		return &clusterpb.ContainerStatus{Id: taskID, Pid: resp.GetPid(), StartedAt: startedAt}, nil
	}
	p, errGet := x.process(ctx, taskID)
	if errGet != nil || p.GetStatus() == taskpb.Status_CREATED || p.GetPid() == 0 {
		// The process can never run. Delete it so that the next attempt starts from scratch.
		_, _ = x.tasks().Delete(context.WithoutCancel(ctx), &tasks.DeleteTaskRequest{ContainerID: taskID})
		return nil, fmt.Errorf("start process: %w", shortenError(toErrdefs(err)))
	}
	return &clusterpb.ContainerStatus{Id: taskID, Pid: p.GetPid(), ExitCode: int32(p.GetExitStatus())}, nil
}

// process returns the state of the task's process.
func (x *Executor) process(ctx context.Context, taskID string) (*taskpb.Process, error) {
	resp, err := x.tasks().Get(ctx, &tasks.GetRequest{ContainerID: taskID})
	if err != nil {
		return nil, toErrdefs(err)
	}
	return resp.GetProcess(), nil
}

// Signal implements executor.Executor.
func (x *Executor) Signal(ctx context.Context, t *clusterpb.Task) error {
	ctx = x.inNamespace(ctx)
	c, err := x.containers().Get(ctx, t.GetId())
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find the stop signal: %w", err)
	}
	sig := syscall.SIGTERM
	if name := c.Labels[stopSignalLabel]; name != "" {
		if own, err := spec.Signal(name); err == nil {
			sig = own
		} else { // the image's value may be invalid; stop the task anyway
			x.cfg.Log.WarnContext(ctx, "stopping with SIGTERM: the image's stop signal is invalid", "task", t.GetId(), "signal", name)
		}
	}
	// Leave SIGKILL to runc. If the container has no PID namespace of its own, runc also kills the
	// container's other processes.
	if sig != syscall.SIGKILL && x.signalDirectly(ctx, t.GetId(), sig) {
		return nil
	}
	return x.kill(ctx, t.GetId(), sig)
}

// signalDirectly signals a running process through a pidfd, which avoids starting runc. It reports whether
// the signal was sent.
func (x *Executor) signalDirectly(ctx context.Context, id string, sig syscall.Signal) bool {
	before, err := x.process(ctx, id)
	if err != nil {
		return false
	}
	process := newExitWatcher(before.GetPid())
	defer process.close()
	// If the container is still running now, then its PID cannot have been reused before the pidfd was opened.
	after, err := x.process(ctx, id)
	return err == nil && after.GetStatus() == taskpb.Status_RUNNING && unix.PidfdSendSignal(process.fd, sig, nil, 0) == nil
}

// Kill implements executor.Executor.
func (x *Executor) Kill(ctx context.Context, taskID string) error {
	return x.kill(x.inNamespace(ctx), taskID, syscall.SIGKILL)
}

// kill sends a signal to the process, even if containerd has lost track of it. A missing process is
// not an error.
func (x *Executor) kill(ctx context.Context, taskID string, sig syscall.Signal) error {
	err := withRetry(ctx, func() error {
		_, err := x.tasks().Kill(ctx, &tasks.KillRequest{ContainerID: taskID, Signal: uint32(sig)})
		return err
	})
	if errdefs.IsNotFound(err) {
		return x.signalOrphan(taskID, sig)
	}
	if err != nil {
		return fmt.Errorf("send %v: %w", sig, err)
	}
	return nil
}

// runcPrefixes matches the prefixes that the shim and runc add to the underlying error.
var runcPrefixes = lazyregexp.New(`^(failed to create shim task|failed to start shim|OCI runtime (create|start|exec) failed|exec failed|` +
	`runc (create|start) failed|unable to start container process|error during container init|` +
	`failed to create task for container|cannot start a container that has stopped): `)

// deniedSysctl matches runc's error under older AppArmor profiles of LXC, which mistake its /proc/sys for /sys.
var deniedSysctl = lazyregexp.New(`open sysctl \S+ file: reopen fd \d+: permission denied`)

// shortenError shortens a containerd error to the part that the user can act on, such as `exec: "foo":
// executable file not found in $PATH`. It preserves the error kind.
func shortenError(err error) error {
	text := crun.Reword(err.Error())
	for {
		short := runcPrefixes().ReplaceAllString(text, "")
		if short == text {
			break
		}
		text = short
	}
	text = strings.TrimSuffix(strings.TrimSuffix(text, ": unknown"), ": unknown error")
	if strings.HasPrefix(text, "exec: ") { // runc's errors come as text only
		err = errors.Join(err, executor.ErrCommand)
	}
	if deniedSysctl().MatchString(text) {
		text += "; in an LXC container, update LXC's AppArmor profile on the host (Proxmox: lxc-pve 6.0.5-2 or later), and restart that container"
	}
	return &shortError{text: text, err: err}
}

// shortError wraps err with a shorter message.
type shortError struct {
	text string
	err  error
}

func (e *shortError) Error() string { return e.text }
func (e *shortError) Unwrap() error { return e.err }
