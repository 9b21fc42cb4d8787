package session

import (
	"context"
	"fmt"
	"os"
	"syscall"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/tasklog"
)

// attached is a container's main process.
type attached struct {
	Ref
	input
	tap *tasklog.Tap
}

// Attach connects to the main process of a container. runDir is the logger's run directory. stdin
// is the path of the process's input pipe, or "" to send no input.
func Attach(ctx context.Context, ref Ref, runDir, stdin string) (_ executor.Process, err error) {
	a := &attached{Ref: ref}
	if stdin != "" {
		if a.pipe, err = os.OpenFile(stdin, os.O_WRONLY|unix.O_NONBLOCK, 0); err != nil {
			return nil, fmt.Errorf("open stdin: %w", err)
		}
	}
	if a.tap, err = tasklog.OpenTap(ctx, runDir, ref.Container); err != nil {
		a.close()
		return nil, err
	}
	return a, nil
}

// CloseStdin implements executor.Process. The input stays open for the next client that attaches.
func (*attached) CloseStdin(context.Context) error { return nil }

// Signal implements executor.Process.
func (a *attached) Signal(ctx context.Context, sig syscall.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, err := a.Tasks.Kill(ctx, &tasks.KillRequest{ContainerID: a.Container, Signal: uint32(sig)})
	return errgrpc.ToNative(err)
}

// Wait implements executor.Process.
func (a *attached) Wait(ctx context.Context, out executor.Output) (int32, error) {
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		a.tap.CopyTo(out)
	}()
	code, err := a.exitStatus(ctx)
	if err != nil {
		a.tap.Close()
	} else {
		a.tap.Finish()
	}
	<-copied
	return code, err
}

// Close implements executor.Process.
func (a *attached) Close(context.Context) error {
	a.close()
	a.tap.Close()
	return nil
}
