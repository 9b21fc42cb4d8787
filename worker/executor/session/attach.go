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

// attachedProcess is a container's main process.
type attachedProcess struct {
	Ref
	input
	tap *tasklog.Tap
	// once is set if the process receives EOF when this client stops sending.
	once bool
}

// Attach connects to the main process of a container. runDir is the logger's run directory. stdin
// is the path of the process's input pipe, or "" to send no input.
func Attach(ctx context.Context, ref Ref, runDir, stdin string) (executor.Process, error) {
	return attach(ctx, &attachedProcess{Ref: ref}, runDir, stdin)
}

// AttachOnce is like Attach, but the end of the client's input closes the process's input. The process must not have a
// terminal, because the shim would close the terminal's output along with the input.
func AttachOnce(ctx context.Context, ref Ref, runDir, stdin string) (executor.Process, error) {
	return attach(ctx, &attachedProcess{Ref: ref, once: true}, runDir, stdin)
}

func attach(ctx context.Context, a *attachedProcess, runDir, stdin string) (_ executor.Process, err error) {
	if stdin != "" {
		if a.pipe, err = os.OpenFile(stdin, os.O_WRONLY|unix.O_NONBLOCK, 0); err != nil {
			return nil, fmt.Errorf("open stdin: %w", err)
		}
	}
	if a.tap, err = tasklog.OpenTap(ctx, runDir, a.Container); err != nil {
		a.close()
		return nil, err
	}
	return a, nil
}

// CloseStdin implements executor.Process. Unless the client used AttachOnce, the input stays open for the next client.
func (a *attachedProcess) CloseStdin(ctx context.Context) error {
	if !a.once {
		return nil
	}
	a.close()
	return a.SendEOF(ctx)
}

// Signal implements executor.Process.
func (a *attachedProcess) Signal(ctx context.Context, sig syscall.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, err := a.Tasks.Kill(ctx, &tasks.KillRequest{ContainerID: a.Container, Signal: uint32(sig)})
	return errgrpc.ToNative(err)
}

// Wait implements executor.Process.
func (a *attachedProcess) Wait(ctx context.Context, out executor.Output) (int32, error) {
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
func (a *attachedProcess) Close(context.Context) error {
	a.close()
	a.tap.Close()
	return nil
}
