package tasklog

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
)

// AwaitDrained waits until the logger has stored all output of a process. The process must have exited, and so must
// its children. AwaitDrained returns immediately if no logger reads the pipes.
func AwaitDrained(ctx context.Context, runDir, taskID string) error {
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		p := PipesOf(runDir, taskID, false)
		for _, path := range []string{p.Stdout, p.Stderr} {
			// The logger removes a pipe and releases its shared lock at the end of the stream.
			if fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
				_ = unix.Flock(fd, unix.LOCK_EX)
				_ = unix.Close(fd)
			}
		}
	}()
	select {
	case <-drained:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the logger: %w", context.Cause(ctx))
	}
}
