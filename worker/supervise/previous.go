package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// previousPidFile returns the PID file of the previous child, which keeps running until its replacement is ready. Any
// later daemon finds the previous child through this file.
func (c *Child) previousPidFile() string {
	return filepath.Join(c.cfg.StateDir, c.cfg.Name+".before.pid")
}

// recordPrevious records the running child as the previous child. It returns false if an older child is
// still running. In that case the older child is still doing the work, and the current one never
// took over.
func (c *Child) recordPrevious() bool {
	if p, _, err := adopt(c.previousPidFile()); err == nil {
		p.close()
		return false
	}
	return os.Rename(c.pidFile(), c.previousPidFile()) == nil
}

// retire stops the previous child once the child with the given PID is ready. It runs in the
// background until stop is called.
func (c *Child) retire(ctx context.Context, pid int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var retiring sync.WaitGroup
	if c.cfg.Succeed != nil {
		retiring.Go(func() {
			err := c.handOver(ctx, pid)
			if err == nil {
				err = c.awaitDrained(ctx)
			}
			if err != nil && ctx.Err() == nil {
				c.cfg.Log.ErrorContext(ctx, "cannot stop the child of another version: will retry at the next start", "err", err)
			}
		})
	}
	return func() {
		cancel()
		retiring.Wait()
	}
}

// handOver waits until the child with the given PID is ready, and then signals the previous child, if there is one.
func (c *Child) handOver(ctx context.Context, pid int) error {
	if _, err := os.Stat(c.previousPidFile()); err != nil {
		return nil // there is no previous child
	}
	if err := c.cfg.Succeed(ctx, pid); err != nil {
		return err
	}
	p, _, err := adopt(c.previousPidFile())
	if err == nil {
		defer p.close()
	}
	if err != nil || c.cfg.Drain == 0 {
		return c.stopRecorded(ctx, c.previousPidFile(), replaceGrace)
	}
	if err := errors.Join(c.stopRecorded(ctx, c.drainingPidFile(), replaceGrace), p.signal(syscall.SIGTERM)); err != nil {
		return err
	}
	return os.Rename(c.previousPidFile(), c.drainingPidFile())
}

func (c *Child) drainingPidFile() string {
	return filepath.Join(c.cfg.StateDir, c.cfg.Name+".draining.pid")
}

// awaitDrained waits for the exit of a child that has handed over, and stops it if it takes too long. If ctx is done
// first, the child keeps running, and the next daemon waits for it.
func (c *Child) awaitDrained(ctx context.Context) error {
	if p, _, err := adopt(c.drainingPidFile()); err == nil {
		defer p.close()
		limited, cancel := context.WithTimeout(ctx, c.cfg.Drain+replaceGrace)
		defer cancel()
		if p.wait(limited) != nil && ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return c.stopRecorded(ctx, c.drainingPidFile(), replaceGrace)
}

// stopRecorded stops the process in a PID file, if there is one, and removes the file.
func (c *Child) stopRecorded(ctx context.Context, pidFile string, grace time.Duration) error {
	if p, _, err := adopt(pidFile); err == nil {
		defer p.close()
		if err := c.kill(ctx, p, grace); err != nil {
			return err
		}
	}
	if err := os.Remove(pidFile); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove pid file: %w", err)
	}
	return nil
}
