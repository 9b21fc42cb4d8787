package executor

import (
	"context"
	"io"
	"syscall"

	"github.com/muster/muster/internal/archive"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// Freezer pauses containers. Both methods may be repeated.
type Freezer interface {
	Freeze(ctx context.Context, id string) error
	// Thaw does nothing to a container that has ended.
	Thaw(ctx context.Context, id string) error
}

// Inside lets users reach into running containers, which are named by pod.ContainerID.
// Unlike those of an Executor, its methods may be called at any time.
type Inside interface {
	Freezer
	// Open starts or attaches to the process of the session with that id. progress
	// takes lines for people until it returns. The error may be a *NotExecuted.
	Open(ctx context.Context, sessionID string, start *insidepb.Start, progress func(string)) (Process, error)
	// Sweep removes the debug containers of sessions that are not open, as after a crash.
	Sweep(ctx context.Context, open func(sessionID string) bool) error
	// Kill sends a signal to the container's first process.
	Kill(ctx context.Context, id string, sig syscall.Signal) error
	// Resize sets the size of the terminal of the container's first process.
	Resize(ctx context.Context, id string, size *insidepb.Size) error
	// Root opens the container's files, with its mounts.
	Root(ctx context.Context, id string) (archive.Root, error)
	// Dial makes a TCP connection to IP:PORT from the container's network namespace.
	Dial(ctx context.Context, id, addr string) (Conn, error)
	// Processes lists the container's processes.
	Processes(ctx context.Context, id string) (*insidepb.ListProcessesResponse, error)
}

// Conn is a connection that can be half-closed.
type Conn interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// Process is the process of a session. Wait and then Close must be called, once each;
// the other methods may be called meanwhile.
type Process interface {
	// Write writes to its input. It blocks while the process does not read, until Close.
	io.Writer
	// CloseStdin ends the input of a command without a terminal.
	CloseStdin(ctx context.Context) error
	Resize(ctx context.Context, size *insidepb.Size) error
	Signal(ctx context.Context, sig syscall.Signal) error
	// Wait passes on its output until it has ended, and returns its exit status. When ctx
	// ends first, a command is hung up; one that was started detached, or an attached
	// container, runs on.
	Wait(ctx context.Context, out Output) (int32, error)
	// Close frees what the session holds.
	Close(ctx context.Context) error
}

// Output takes what a process prints. Its methods may block, may be called at the same
// time, and do not keep their arguments.
type Output interface {
	Stdout(data []byte)
	Stderr(data []byte)
	// Dropped says that output is missing here, because it was taken too slowly.
	Dropped()
}

// NotExecuted is the error of a command whose program could not be run.
type NotExecuted struct {
	Reason string
	// Missing says that there is no such program.
	Missing bool
}

func (e *NotExecuted) Error() string { return e.Reason }

// Shells and inits exit with these when a program cannot be executed or is not found
// (POSIX, "Exit Status for Commands").
const (
	ExitNotExecutable = 126
	ExitNotFound      = 127
)

// Code is the exit status that a shell gives such a command.
func (e *NotExecuted) Code() int32 {
	if e.Missing {
		return ExitNotFound
	}
	return ExitNotExecutable
}
