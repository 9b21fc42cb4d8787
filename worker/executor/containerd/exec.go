package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/internal/volume/scratch"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/worker/internal/execstart"
)

// maxOutput is how much health check output is kept: 4 KiB, as in Docker.
const maxOutput = 4096

// Exec implements executor.Prober. If ctx is done first, the process is killed. If the process is
// still starting at that point, Exec waits briefly, and the process is killed as soon as it has
// started. A timeout while containerd does not respond is an Unavailable error, because it shows nothing about the task.
func (x *Executor) Exec(ctx context.Context, taskID string, argv []string) (int32, string, error) {
	code, output, err := x.execCheck(ctx, taskID, argv)
	if timedOut := err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded); timedOut && !x.isResponding(ctx) {
		return -1, "", fmt.Errorf("containerd is not responding: %w", errdefs.ErrUnavailable)
	}
	return code, output, err
}

func (x *Executor) execCheck(ctx context.Context, taskID string, argv []string) (int32, string, error) {
	execstart.Begin(ctx)
	defer execstart.End(ctx)
	ctx = x.inNamespace(ctx)
	spec, err := x.execSpec(ctx, taskID, argv)
	if err != nil {
		return -1, "", err
	}
	return x.awaitCheck(ctx, taskID, spec, &boundedBuffer{tail: scratch.IsTask(taskID)}) // a backup test reports the last output
}

// RunHook implements executor.HookRunner.
func (x *Executor) RunHook(ctx context.Context, taskID string, c *clusterpb.HookCommand) (int32, string, error) {
	ctx = x.inNamespace(ctx)
	spec, err := containerAccess{x}.commandSpec(ctx, taskID, &insidepb.Command{
		Args: c.GetCommand(), Env: c.GetEnv(), User: c.GetUser(), Dir: c.GetDir(), Privileged: c.GetPrivileged(),
	})
	if err != nil {
		return -1, "", err
	}
	return x.awaitCheck(ctx, taskID, spec, &boundedBuffer{})
}

// awaitCheck calls runCheck, and returns at most endTimeout after ctx is done.
func (x *Executor) awaitCheck(ctx context.Context, taskID string, spec *specs.Process, out *boundedBuffer) (int32, string, error) {
	done := make(chan outcome, 1)
	go func() { done <- x.runCheck(ctx, taskID, spec, out) }()
	select {
	case o := <-done:
		return o.code, o.output, o.err
	case <-ctx.Done():
	}
	select {
	case o := <-done:
		return o.code, o.output, o.err
	case <-time.After(endTimeout):
		return -1, "", context.Cause(ctx)
	}
}

// outcome is the result of a health check process.
type outcome struct {
	code   int32
	output string
	err    error
}

func failed(err error) outcome { return outcome{code: -1, err: err} }

// runCheck runs the process until it exits or ctx is done, then deletes it.
func (x *Executor) runCheck(ctx context.Context, taskID string, spec *specs.Process, out *boundedBuffer) outcome {
	c, err := x.cfg.Client.LoadContainer(ctx, taskID)
	if err != nil {
		return failed(fmt.Errorf("find the container: %w", err))
	}
	task, err := c.Task(ctx, nil)
	if err != nil {
		return failed(fmt.Errorf("find the process: %w", err))
	}
	detached, cancel := detachedContext(ctx)
	defer cancel()
	p, err := task.Exec(detached, id.New(), spec,
		cio.NewCreator(cio.WithStreams(nil, out, out), cio.WithFIFODir(execDir(x.cfg.RunDir, taskID))))
	if err != nil {
		return failed(fmt.Errorf("create process: %w", x.startError(err)))
	}
	code, err := startAndWait(ctx, x.cfg.Gate, taskID, p)
	trimRuntimeLog(taskID, task.Pid())
	if err == nil {
		awaitOutput(ctx, p)
	} else if ctx.Err() == nil {
		err = x.startError(err)
	}
	if ctx.Err() != nil {
		killGroup(ctx, x.tasks(), taskID, p.ID())
	}
	deleteExec(ctx, p, x.cfg.Log)
	return outcome{code, out.String(), err}
}

// startTimeout is the timeout for each of two steps: creating and starting a health check process. A busy
// host needs several seconds. On timeout the shim kills runc midway and loses track of any process that
// runc has already started.
const startTimeout = time.Minute

// endTimeout is the timeout for each step of stopping a process. It is also how long Exec waits for all of
// those steps together.
const endTimeout = 5 * time.Second

// detachedContext returns a context that ignores the caller's cancellation. Some steps continue in the
// shim even if they are canceled, so canceling them would leave an orphaned process running indefinitely.
func detachedContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
}

// storedSpec returns the OCI spec that a container was created with.
func (x *Executor) storedSpec(ctx context.Context, taskID string) (*specs.Spec, error) {
	c, err := x.containers().Get(ctx, taskID)
	if err != nil {
		return nil, fmt.Errorf("find the container: %w", err)
	}
	var spec specs.Spec
	if err := json.Unmarshal(c.Spec.GetValue(), &spec); err != nil {
		return nil, fmt.Errorf("read OCI spec: %w", err)
	}
	return &spec, nil
}

// execSpec returns the task's process spec with its arguments replaced by argv.
func (x *Executor) execSpec(ctx context.Context, taskID string, argv []string) (*specs.Process, error) {
	spec, err := x.storedSpec(ctx, taskID)
	if err != nil {
		return nil, err
	}
	if len(argv) == 0 {
		return nil, fmt.Errorf("nothing to execute: %w", errdefs.ErrInvalidArgument)
	}
	p := spec.Process
	p.Args, p.Terminal, p.CommandLine = argv, false, ""
	return p, nil
}

// startAndWait starts the process and waits for it to exit. It subscribes to the exit first, because
// the process may exit before Start returns.
func startAndWait(ctx context.Context, gate *freeze.Gate, taskID string, p client.Process) (int32, error) {
	// Wait without ctx's deadline. containerd would enforce the deadline too, and end the wait just before
	// ctx expires. The timeout would then be mistaken for a normal exit.
	waiting, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended, err := p.Wait(waiting)
	if err != nil {
		return -1, fmt.Errorf("wait for the process: %w", err)
	}
	if ctx.Err() != nil {
		return -1, context.Cause(ctx)
	}
	execstart.End(ctx) // the gate measures a freeze itself
	leave, err := gate.Enter(ctx, taskID)
	if err != nil {
		return -1, err
	}
	execstart.Begin(ctx)
	detached, cancel := detachedContext(ctx)
	defer cancel()
	err = p.Start(detached)
	leave()
	execstart.End(ctx)
	if err != nil {
		return -1, fmt.Errorf("start process: %w", shortenError(err))
	}
	select {
	case <-ctx.Done():
		return -1, context.Cause(ctx)
	case status := <-ended:
		code, _, err := status.Result()
		if ctx.Err() != nil {
			return -1, context.Cause(ctx)
		}
		return int32(code), err
	}
}

// outputGracePeriod is how long to wait for output after a process has exited.
const outputGracePeriod = 500 * time.Millisecond

// awaitOutput waits for all output of the exited process, because deleting the process closes its
// pipes even if they have unread data. The wait is limited, because child processes may keep the
// pipes open.
func awaitOutput(ctx context.Context, p client.Process) {
	read := make(chan struct{})
	go func() {
		defer close(read)
		p.IO().Wait()
	}()
	select {
	case <-read:
	case <-ctx.Done():
	case <-time.After(outputGracePeriod):
	}
}

// killGroup kills a process that timed out, along with its children. runc makes the process a group leader, so
// killGroup signals the process group. Surviving children would run indefinitely and accumulate with each check.
func killGroup(ctx context.Context, containerd tasks.TasksClient, taskID, execID string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	// The caller may have canceled before Start returned the PID.
	resp, err := containerd.Get(ctx, &tasks.GetRequest{ContainerID: taskID, ExecID: execID})
	if pid := int(resp.GetProcess().GetPid()); err == nil && pid > 1 {
		_ = syscall.Kill(-pid, syscall.SIGKILL)
	}
}

// deleteExec kills and deletes the process, even if ctx is canceled.
func deleteExec(ctx context.Context, p client.Process, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	ended, err := p.Wait(ctx)
	if err == nil {
		_ = p.Kill(ctx, syscall.SIGKILL)
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
	if _, err := p.Delete(ctx); err != nil && !errdefs.IsNotFound(err) {
		log.WarnContext(ctx, "cannot clean up a health check process", "err", err)
	}
}

// boundedBuffer keeps the first bytes, or the last bytes if tail is set, and drops the rest.
type boundedBuffer struct {
	tail bool
	mu   sync.Mutex
	buf  []byte
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tail {
		b.buf = append(b.buf, p...)
		b.buf = b.buf[max(0, len(b.buf)-maxOutput):]
		return len(p), nil
	}
	remaining := maxOutput - len(b.buf)
	b.buf = append(b.buf, p[:min(remaining, len(p))]...)
	return len(p), nil
}

func (b *boundedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.buf)
}
