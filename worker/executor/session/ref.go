// Package session connects a user to a process run by a containerd shim: a command in a container,
// a debug container, or a container's main process.
package session

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"github.com/muster/muster/internal/wait"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	// stepTimeout limits shim calls that should return immediately.
	stepTimeout = 5 * time.Second
	// waitRetryDelay is the retry delay when containerd is unavailable.
	waitRetryDelay = time.Second
)

// Ref identifies a process in containerd.
type Ref struct {
	// Tasks is a client whose default containerd namespace is the container's namespace.
	Tasks tasks.TasksClient
	// Exec is empty for the container's main process.
	Container, Exec string
}

// Resize sets the size of the process's terminal, if it has one.
func (r Ref) Resize(ctx context.Context, size *insidepb.Size) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, err := r.Tasks.ResizePty(ctx, &tasks.ResizePtyRequest{ContainerID: r.Container, ExecID: r.Exec, Width: size.GetColumns(), Height: size.GetRows()})
	return errgrpc.ToNative(err)
}

// SendEOF makes the shim close its end of standard input. The process reads EOF once the other writers have closed
// their ends too.
func (r Ref) SendEOF(ctx context.Context) error {
	_, err := r.Tasks.CloseIO(ctx, &tasks.CloseIORequest{ContainerID: r.Container, ExecID: r.Exec, Stdin: true})
	return errgrpc.ToNative(err)
}

// Pids lists the host PIDs of all processes in the container.
func (r Ref) Pids(ctx context.Context) (pids []int, err error) {
	resp, err := r.Tasks.ListPids(ctx, &tasks.ListPidsRequest{ContainerID: r.Container})
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", errgrpc.ToNative(err))
	}
	for _, p := range resp.GetProcesses() {
		pids = append(pids, int(p.GetPid()))
	}
	return pids, nil
}

// exitStatus waits for the process to exit, even across a containerd restart.
func (r Ref) exitStatus(ctx context.Context) (int32, error) {
	for {
		resp, err := r.Tasks.Wait(ctx, &tasks.WaitRequest{ContainerID: r.Container, ExecID: r.Exec})
		if err == nil {
			return int32(resp.GetExitStatus()), nil
		}
		if !errdefs.IsUnavailable(err) && !errdefs.IsUnavailable(errgrpc.ToNative(err)) {
			return -1, fmt.Errorf("wait for the process: %w", errgrpc.ToNative(err))
		}
		if !wait.Sleep(ctx, waitRetryDelay) {
			return -1, context.Cause(ctx)
		}
	}
}
