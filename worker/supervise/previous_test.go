package supervise

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// isRunning reports whether a process is running.
func isRunning(pid int) bool {
	_, err := startTime(pid)
	return err == nil
}

// TestOldChildRunsUntilReplacementIsReady checks that a child of another version keeps running until its successor is
// ready. This must hold even if the wait for readiness fails, the successor exits or the daemon stops.
func TestOldChildRunsUntilReplacementIsReady(t *testing.T) {
	cfg := shell(t, "exec sleep 1000")
	ready := make(chan error)
	cfg.Succeed = func(ctx context.Context, _ int) error {
		select {
		case err := <-ready:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c := New(cfg)
	stop := running(t, c)
	eventually(t, "the child", func() bool { return c.Pid() != 0 })
	first := c.Pid()
	stop()

	next := func(option string) (*Child, func()) {
		cfg := cfg
		cfg.Command = append(slices.Clone(cfg.Command), option)
		c := New(cfg)
		stop := running(t, c)
		eventually(t, "the next child", func() bool { return c.Pid() != 0 && c.Pid() != first })
		return c, stop
	}
	c, stop = next("one")
	second := c.Pid()
	ready <- errors.New("not today")
	if err := syscall.Kill(second, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the next child to restart", func() bool { return c.Pid() != 0 && c.Pid() != second })
	second = c.Pid()
	stop()
	if !isRunning(first) || !isRunning(second) {
		t.Fatal("stopping the daemon stopped a child")
	}
	// A third version arrives before the second is ready. The first keeps running.
	c, _ = next("two")
	eventually(t, "the second child to exit", func() bool { return !isRunning(second) })
	if !isRunning(first) || !isRunning(c.Pid()) {
		t.Fatal("the working child was stopped, or its successor is not running")
	}
	third := c.Pid()
	ready <- nil
	eventually(t, "the first child to exit", func() bool { return !isRunning(first) })
	if c.Pid() != third || !isRunning(third) {
		t.Error("the third child did not outlive the first")
	}
}

// TestStopStopsOldAndNewChild stops a child before it is ready.
func TestStopStopsOldAndNewChild(t *testing.T) {
	cfg := shell(t, "exec sleep 1000")
	cfg.Succeed = func(ctx context.Context, _ int) error {
		<-ctx.Done()
		return ctx.Err()
	}
	c := New(cfg)
	stop := running(t, c)
	eventually(t, "the child", func() bool { return c.Pid() != 0 })
	first := c.Pid()
	stop()
	cfg.Command = append(slices.Clone(cfg.Command), "another")
	c = New(cfg)
	running(t, c)
	eventually(t, "the next child", func() bool { return c.Pid() != 0 })
	second := c.Pid()
	if err := c.Stop(t.Context(), time.Second); err != nil {
		t.Fatal(err)
	}
	if isRunning(first) || isRunning(second) {
		t.Error("a child is still running")
	}
}

// TestOldChildDrains checks that a replaced child gets one SIGTERM, and outlives the daemon that sent it.
func TestOldChildDrains(t *testing.T) {
	marks := filepath.Join(t.TempDir(), "marks")
	cfg := shell(t, "trap 'echo term >>"+marks+"' TERM; echo start >>"+marks+"; while :; do sleep 0.05; done")
	cfg.Succeed, cfg.Drain = func(context.Context, int) error { return nil }, time.Hour
	hasMarks := func(word string, n int) func() bool {
		return func() bool {
			content, _ := os.ReadFile(marks)
			return strings.Count(string(content), word) == n
		}
	}
	c := New(cfg)
	stop := running(t, c)
	eventually(t, "the child", func() bool { return c.Pid() != 0 && hasMarks("start", 1)() })
	first := c.Pid()
	stop()
	cfg.Command = append(slices.Clone(cfg.Command), "another")
	stop = running(t, New(cfg))
	eventually(t, "the signal", hasMarks("term", 1))
	stop()
	c = New(cfg)
	running(t, c)
	eventually(t, "the next daemon", func() bool { return c.Pid() != 0 })
	if !isRunning(first) || !hasMarks("term", 1)() {
		t.Error("a restart of the daemon disturbed the draining child")
	}
	if err := c.Stop(t.Context(), 0); err != nil || isRunning(first) {
		t.Errorf("Stop left the draining child running: %v", err)
	}
}
