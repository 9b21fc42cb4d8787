package supervise

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

// runDirCheckPeriod is how often a child's run directory is checked. The checks run on whole seconds, so that they
// share a wake-up with the daemon's other checks.
const runDirCheckPeriod = time.Second

// removalTime is how long a child keeps running after its run directory was found damaged. If the directory is being
// removed, the delay lets the removal finish. If a new containerd started during the removal, it would kill each
// container whose bundle still exists but whose shim socket is gone.
const removalTime = 2 * time.Second

// monitor returns nil once the child has exited. It stops a child whose run directory was emptied or
// whose sockets are gone, because that child is unreachable.
func (c *Child) monitor(ctx context.Context, p *process) error {
	var checker sync.WaitGroup
	intact, stop := context.WithCancel(ctx)
	checker.Go(func() {
		defer stop()
		c.awaitDamage(intact)
	})
	err := p.wait(intact)
	isDamaged := err != nil && intact.Err() != nil && ctx.Err() == nil
	stop()
	checker.Wait()
	if !isDamaged {
		return err
	}
	c.cfg.Log.WarnContext(ctx, "the run directory was emptied, or a socket in it removed: restarting the child", "dir", c.cfg.RunDir, "pid", p.pid)
	if !wait.Sleep(ctx, removalTime) {
		return context.Cause(ctx)
	}
	return c.end(ctx, p, replaceGrace)
}

// awaitDamage returns when the child is unreachable, or ctx is done.
func (c *Child) awaitDamage(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilTick(runDirCheckPeriod)) {
		if !c.reachable() {
			return
		}
	}
}

// markerFile returns the path of a file that is created in the run directory when the child starts. The file's presence
// shows that the directory has not been emptied. Once all of the child's sockets have existed, the file contains the
// string "served".
func (c *Child) markerFile() string { return filepath.Join(c.cfg.RunDir, c.cfg.Name+".started") }

// served is the content of the marker file once all sockets have existed. A missing socket was then removed. While the
// marker is empty, the child may still be starting, and may not have created the socket yet.
const served = "served"

// reachable reports whether the child's run directory is intact. An unreadable directory counts as
// intact.
func (c *Child) reachable() bool {
	if c.cfg.RunDir == "" {
		return true
	}
	marker, err := os.Stat(c.markerFile())
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	hasServed := marker.Size() > 0
	if slices.ContainsFunc(c.cfg.Sockets, missing) {
		return !hasServed
	}
	if !hasServed {
		_ = c.writeMarker(served) // retried on the next check
	}
	return true
}

// writeMarker writes the marker file.
func (c *Child) writeMarker(state string) error {
	if c.cfg.RunDir == "" {
		return nil
	}
	return os.WriteFile(c.markerFile(), []byte(state), 0o644)
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func (c *Child) makeDirs() error {
	for _, dir := range []string{c.cfg.RunDir, c.cfg.StateDir, filepath.Dir(c.cfg.LogFile)} {
		if dir == "" {
			continue
		}
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return fmt.Errorf("%s: create directory: %w", c.cfg.Name, err)
		}
	}
	return nil
}
