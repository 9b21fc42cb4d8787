package task

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

// maxMessages limits the termination messages of all containers of a task, in bytes. The kubelet has the same limit.
const maxMessages = 12 << 10

// process tracks the exit of a container's process for a controller.
type process struct {
	exec executor.Executor
	id   string
	// maxMessage is the container's share of maxMessages.
	maxMessage int

	once sync.Once
	wg   sync.WaitGroup
	// done is closed once the process has exited and cause is set.
	done  chan struct{}
	cause error
	// hookDone is set once the post-start hook has succeeded. It is owned by the controller's goroutine.
	hookDone bool
	// awaitsListeners is set while the main container waits for the ports of earlier tasks. It has the same owner.
	awaitsListeners bool

	// The remaining fields delay the start, and are owned by the controller's goroutine. due is set once the delay
	// is over.
	due                bool
	failedPreparations uint32
	retryAt            time.Time
}

func newProcess(exec executor.Executor, id string, maxMessage int) *process {
	return &process{exec: exec, id: id, maxMessage: maxMessage, done: make(chan struct{})}
}

// newProcesses returns a process for each container of a task, in the order of the spec.
func newProcesses(exec executor.Executor, t *clusterpb.Task) []*process {
	all := make([]*process, len(pod.StartOrder(t.GetSpec())))
	for i := range all {
		all[i] = newProcess(exec, pod.ContainerID(t.GetId(), pod.At(t.GetSpec(), i).GetName()), maxMessages/len(all))
	}
	return all
}

// follow starts waiting for the process to exit. It is idempotent.
func (p *process) follow(ctx context.Context) {
	p.once.Do(func() { p.wg.Go(func() { p.wait(ctx) }) })
}

// wait waits for the process to exit and retries on runtime errors, because processes survive a
// runtime restart.
func (p *process) wait(ctx context.Context) {
	b := wait.Jittered(100*time.Millisecond, 5*time.Second).WithFactor(2)
	for {
		exit, err := p.exec.Wait(ctx, p.id)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			exit.Message = strings.ToValidUTF8(exit.Message[:min(len(exit.Message), p.maxMessage)], "")
			p.cause = exitError{exit}
		case errdefs.IsNotFound(err):
			p.cause = errGone
		default:
			if !wait.Sleep(ctx, b.Next()) {
				return
			}
			continue
		}
		close(p.done)
		return
	}
}

// join waits for the goroutine started by follow. The process must have exited, or follow's context must be done.
func (p *process) join() { p.wg.Wait() }

// errGone is the cause when a process is gone and left no exit status.
var errGone = errors.New("the process is gone and left no exit status: its shim was killed, or the host rebooted")

// errRebooted replaces errGone after a known reboot.
var errRebooted = errors.New("the process is gone and left no exit status: the host rebooted")

// waitFor waits up to d for the process to exit. Time for which a snapshot freezes the process does not count.
func (p *process) waitFor(ctx context.Context, d time.Duration) (ended bool) {
	ctx, cancel := freeze.WithTimeout(ctx, freezesOf(p.exec), p.id, d)
	defer cancel()
	select {
	case <-p.done:
		return true
	case <-ctx.Done():
	}
	return false
}

// freezesOf returns nil if snapshots do not freeze an executor's containers.
func freezesOf(run executor.Executor) freeze.Meter {
	m, _ := run.(freeze.Meter)
	return m
}

// gone reports whether the process is known to have exited.
func (p *process) gone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}
