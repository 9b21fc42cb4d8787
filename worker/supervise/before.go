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

// beforeFile returns the PID file of the previous child, which keeps running until its replacement
// is ready. Any later daemon finds it through this file.
func (c *Child) beforeFile() string { return filepath.Join(c.cfg.StateDir, c.cfg.Name+".before.pid") }

// keepBefore records the running child as the previous child. It returns false if an older child is
// still running. In that case the older child is still doing the work, and the current one never
// took over.
func (c *Child) keepBefore() bool {
	if p, _, err := adopt(c.beforeFile()); err == nil {
		p.close()
		return false
	}
	return os.Rename(c.pidFile(), c.beforeFile()) == nil
}

// retire stops the previous child once the child with the given PID is ready. It runs in the
// background until stop is called.
func (c *Child) retire(ctx context.Context, pid int) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var retiring sync.WaitGroup
	if c.cfg.Succeed != nil {
		retiring.Go(func() {
			if _, err := os.Stat(c.beforeFile()); err != nil {
				return
			}
			err := c.cfg.Succeed(ctx, pid)
			if err == nil {
				err = c.endBefore(ctx, replaceGrace)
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

// endBefore stops the previous child, if there is one.
func (c *Child) endBefore(ctx context.Context, grace time.Duration) error {
	if p, _, err := adopt(c.beforeFile()); err == nil {
		defer p.close()
		if err := c.kill(ctx, p, grace); err != nil {
			return err
		}
	}
	if err := os.Remove(c.beforeFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove pid file: %w", err)
	}
	return nil
}
