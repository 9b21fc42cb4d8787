package containerio

import (
	"context"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/fifo"

	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/session"
	"github.com/muster/muster/worker/tasklog"
)

// closeTimeout limits the closing of standard input for a client that has disconnected.
const closeTimeout = 5 * time.Second

// attachment is a connection to one run of a container, which may not have started yet.
type attachment struct {
	session.Ref
	all Containers
	tap *tasklog.Tap
	// release undoes the call of Demand that keeps the logger running.
	release func()
	exit    func(context.Context) (int32, error)
	// stdin blocks until the process has started, and opens its standard input. The field named "end" cancels that wait
	// and closes the input.
	stdin func() (io.WriteCloser, error)
	end   context.CancelFunc
	// closesStdin is set if the process receives EOF when this client stops sending.
	closesStdin bool
}

// Attach implements inside.Standalone.
func (all Containers) Attach(ctx context.Context, start *insidepb.Start) (executor.Process, error) {
	id := start.GetContainerId()
	c, err := all.Get(id)
	if err != nil {
		return nil, err
	}
	a := &attachment{
		Ref: session.Ref{Tasks: all.Tasks, Container: id}, all: all,
		// Standard input is never closed for a terminal, because the shim would close the output too.
		closesStdin: start.GetStdin() && c.GetSpec().GetStdinOnce() && !pod.Main(c.GetSpec().GetTask()).GetTty(),
	}
	// Select the run to wait for before subscribing to the output. Otherwise the client could receive the end of the
	// previous run's output.
	if a.exit, err = all.NextExit(id); err != nil {
		return nil, err
	}
	// The logger must outlive the container, because the logger queues the last output for a slow client.
	if a.release, err = all.Demand(ctx); err != nil {
		return nil, err
	}
	if a.tap, err = tasklog.OpenLosslessTap(ctx, all.RunDir, id); err != nil {
		a.release()
		return nil, err
	}
	var run context.Context
	run, a.end = context.WithCancel(context.WithoutCancel(ctx))
	a.stdin = sync.OnceValues(func() (io.WriteCloser, error) { return a.openStdin(run) })
	return a, nil
}

// openStdin returns the input pipe of the next process. The pipe is closed when ctx is done.
func (a *attachment) openStdin(ctx context.Context) (io.WriteCloser, error) {
	for {
		c, changed, err := a.all.Watch(a.Container)
		if err != nil {
			return nil, err
		}
		if hasProcess(c) {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	p, err := a.Tasks.Get(ctx, &tasks.GetRequest{ContainerID: a.Container})
	if err != nil {
		return nil, fmt.Errorf("find stdin: %w", errgrpc.ToNative(err))
	}
	// The open blocks until the shim reads the pipe.
	pipe, err := fifo.OpenFifo(ctx, p.GetProcess().GetStdin(), syscall.O_WRONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("open stdin: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = pipe.Close() })
	return pipe, nil
}

// Write implements executor.Process.
func (a *attachment) Write(p []byte) (int, error) {
	pipe, err := a.stdin()
	if err != nil {
		return 0, err
	}
	return pipe.Write(p)
}

// CloseStdin implements executor.Process.
func (a *attachment) CloseStdin(ctx context.Context) error {
	if !a.closesStdin {
		return nil
	}
	pipe, err := a.stdin()
	if err != nil {
		return err
	}
	_ = pipe.Close()
	return a.SendEOF(ctx)
}

// Signal implements executor.Process.
func (a *attachment) Signal(ctx context.Context, sig syscall.Signal) error {
	return a.all.Kill(ctx, a.Container, sig)
}

// Wait implements executor.Process.
func (a *attachment) Wait(ctx context.Context, out executor.Output) (int32, error) {
	var copying sync.WaitGroup
	defer copying.Wait()
	copying.Go(func() { a.tap.CopyTo(out) })
	defer a.end()
	code, err := a.exit(ctx)
	if err == nil {
		a.tap.Finish()
		return code, nil
	}
	a.tap.Close()
	// The client is gone. If closesStdin is set, no other client can send input. Close the input in that case, so that
	// a process that reads until EOF exits.
	if c, _ := a.all.Get(a.Container); hasProcess(c) {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		context.AfterFunc(closing, a.end)
		_ = a.CloseStdin(closing) // the process may exit at any time
	}
	return code, err
}

// Close implements executor.Process.
func (a *attachment) Close(context.Context) error {
	a.tap.Close()
	a.release()
	return nil
}
