package executor

import (
	"context"
	"io"
	"net"
	"syscall"

	"github.com/muster/muster/internal/volume/archive"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// Freezer pauses containers. Both methods are idempotent.
type Freezer interface {
	Freeze(ctx context.Context, id string) error
	// Thaw does nothing to a container that has ended.
	Thaw(ctx context.Context, id string) error
}

// Inside gives users access to running containers, which are identified by pod.ContainerID. The methods of Inside may
// be called at any time, unlike the methods of Executor.
type Inside interface {
	Freezer
	// Open starts or attaches to the process of the session with the given ID. progress receives human-readable lines
	// until Open returns. The error may be a *NotExecuted.
	Open(ctx context.Context, sessionID string, start *insidepb.Start, progress func(string)) (Process, error)
	// Sweep removes the debug containers whose session is no longer open, for example after a daemon crash.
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

// Dialer is an optional interface of an Executor, for checks and hooks that name a host.
type Dialer interface {
	// Dial opens a TCP connection to IP:PORT from the network namespace of a running container.
	Dial(ctx context.Context, id, addr string) (*net.TCPConn, error)
}

// Conn is a connection that can be half-closed.
type Conn interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// Process is the process of a session. The caller must call Wait once and then Close once. It may call the other
// methods in the meantime.
type Process interface {
	// Write writes to the process's input. It may block until the process reads its input or Close is called.
	io.Writer
	// CloseStdin ends the input of a command without a terminal.
	CloseStdin(ctx context.Context) error
	Resize(ctx context.Context, size *insidepb.Size) error
	Signal(ctx context.Context, sig syscall.Signal) error
	// Wait forwards the process's output until it exits, and returns its exit status. If ctx is done
	// first, a command is terminated, starting with SIGHUP. A detached command or an attached container
	// keeps running.
	Wait(ctx context.Context, out Output) (int32, error)
	// Close frees the session's resources.
	Close(ctx context.Context) error
}

// Output receives the output of a process. Its methods may block, may be called concurrently, and
// do not retain their arguments.
type Output interface {
	Stdout(data []byte)
	Stderr(data []byte)
	// Dropped marks a gap in the output. Output is dropped when it is consumed too slowly.
	Dropped()
}

// NotExecuted is the error of a command whose binary could not be run.
type NotExecuted struct {
	Reason string
	// Missing reports that the binary does not exist.
	Missing bool
}

func (e *NotExecuted) Error() string { return e.Reason }

// Shells and init processes exit with these codes when a binary cannot be executed or is not found (POSIX,
// "Exit Status for Commands").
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
