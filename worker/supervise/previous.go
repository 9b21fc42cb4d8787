package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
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
			if _, err := os.Stat(c.previousPidFile()); err != nil {
				return
			}
			err := c.cfg.Succeed(ctx, pid)
			if err == nil {
				err = c.stopPrevious(ctx, replaceGrace)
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

// stopPrevious stops the previous child, if there is one.
func (c *Child) stopPrevious(ctx context.Context, grace time.Duration) error {
	if p, _, err := adopt(c.previousPidFile()); err == nil {
		defer p.close()
		if err := c.kill(ctx, p, grace); err != nil {
			return err
		}
	}
	if err := os.Remove(c.previousPidFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove pid file: %w", err)
	}
	return nil
}
