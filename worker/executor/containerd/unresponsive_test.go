package containerd_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
)

// exitsWith7 is a script that runs until SIGTERM.
const exitsWith7 = `trap 'exit 7' TERM; echo started; sleep 1000 & wait`

// runUntilStarted starts a task whose script prints "started", and returns the ID of its process.
func (n *node) runUntilStarted(t *testing.T, one *clusterpb.Task) int {
	t.Helper()
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "started\n")
	status, err := n.Start(t.Context(), one) // a second start only returns the status
	if err != nil {
		t.Fatal(err)
	}
	return int(status.GetPid())
}

func sendSignal(t *testing.T, pid int, sig syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, sig); err != nil {
		t.Fatal(err)
	}
}

// suspend stops a process until the end of the test.
func suspend(t *testing.T, pid int) {
	t.Helper()
	sendSignal(t, pid, syscall.SIGSTOP)
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
}

// waitAsync starts a Wait, and fails the test if it returns within a time.
func (n *node) waitAsync(t *testing.T, id string, runsFor time.Duration) (result func() executor.Exit) {
	t.Helper()
	var (
		exit executor.Exit
		err  error
	)
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		ctx, cancel := context.WithTimeout(t.Context(), runsFor+time.Minute)
		defer cancel()
		exit, err = n.Wait(ctx, id)
	}()
	select {
	case <-returned:
		t.Fatalf("Wait returned %+v, %v for a running process", exit, err)
	case <-time.After(runsFor):
	}
	return func() executor.Exit {
		t.Helper()
		if <-returned; err != nil {
			t.Fatalf("wait: %v", err)
		}
		return exit
	}
}

func TestExitWhileContainerdHangs(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, exitsWith7)
	pid := n.runUntilStarted(t, one)
	listWriters := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := containerd.Freezable(n.Executor).Containers(ctx, one.GetId())
		return err
	}
	suspend(t, n.managed.Pid())

	result := n.waitAsync(t, one.GetId(), 4*time.Second)
	if listWriters(2*time.Second) == nil {
		t.Error("a snapshot would not freeze a running process")
	}

	sendSignal(t, pid, syscall.SIGTERM)
	if exit := result(); exit.Code != 7 {
		t.Errorf("the exit is %+v, want the code 7", exit)
	}
	if exit := n.wait(t, one.GetId()); exit.Code != 7 {
		t.Errorf("a later Wait returned %+v, want the code 7", exit)
	}
	if err := listWriters(20 * time.Second); err != nil {
		t.Errorf("a snapshot fails after the exit: %v", err)
	}
}

func TestExitWhileTheShimHangs(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, exitsWith7)
	pid := n.runUntilStarted(t, one)
	suspend(t, parentOf(t, pid))

	result := n.waitAsync(t, one.GetId(), time.Second)
	sendSignal(t, pid, syscall.SIGTERM)
	if exit := result(); exit.Code != 7 {
		t.Fatalf("the exit is %+v, want the code 7", exit)
	}

	poll(t, "the container to be reset", func() bool { return n.Reset(t.Context(), one.GetId()) == nil })
	poll(t, "containerd to remove the bundle", func() bool {
		bundles, _ := filepath.Glob(filepath.Join(n.dir, "run", "state", "*", containerd.Namespace, one.GetId()))
		return len(bundles) == 0
	})
	if pid := n.runUntilStarted(t, one); !alive(pid) {
		t.Error("the container does not run after a restart in place")
	}
}

func TestCheckHasNoResultWhileContainerdHangs(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, exitsWith7)
	n.runUntilStarted(t, one)
	check := func(argv ...string) error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := n.Exec(ctx, one.GetId(), argv)
		return err
	}
	if err := check("sleep", "1000"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a slow command returned %v, want a timeout", err)
	}
	suspend(t, n.managed.Pid())
	if err := check("true"); !errdefs.IsUnavailable(err) {
		t.Errorf("got %v, want Unavailable", err)
	}
}

func TestRebootIsDetectedWhileContainerdHangs(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	running, gone := task(box, exitsWith7), task(box, exitsWith7)
	n.runUntilStarted(t, running)
	if err := os.Remove(filepath.Join(n.dir, "run", "started", running.GetId())); err != nil {
		t.Fatal(err)
	}
	suspend(t, n.managed.Pid())
	hasRebooted := func(one *clusterpb.Task, timeout time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		rebooted, _ := n.Rebooted(ctx, []string{one.GetId()})
		return rebooted
	}
	if hasRebooted(running, 2*time.Second) {
		t.Error("a running task without a boot marker counts as rebooted")
	}
	if !hasRebooted(gone, 20*time.Second) {
		t.Error("a task without a cgroup does not count as rebooted")
	}
	if ids, err := n.MayRun(); err != nil || !slices.Equal(ids, []string{running.GetId()}) {
		t.Errorf("the tasks that may run are %v, %v; want only %s", ids, err, running.GetId())
	}
}
