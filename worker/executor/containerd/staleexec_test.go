package containerd_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/health"
)

// TestStaleHealthChecksAreCleanedUp checks that the next daemon cleans up health checks that were running
// at a crash: their processes, containerd records and pipes.
func TestStaleHealthChecksAreCleanedUp(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, "echo up; exec sleep 1000")
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "up\n")

	ctx := namespaces.WithNamespace(t.Context(), containerd.Namespace)
	pipes := filepath.Join(n.dir, "run", "exec", one.GetId())
	running := n.crashedCheck(ctx, t, one.GetId(), pipes, "sleep 996 | cat")
	ended := n.crashedCheck(ctx, t, one.GetId(), pipes, "exit 3")
	created := n.crashedCheck(ctx, t, one.GetId(), pipes, "sleep 997")
	for _, p := range []client.Process{running, ended} {
		if err := p.Start(ctx); err != nil {
			t.Fatal(err)
		}
	}
	left := func() int {
		resp, err := n.client.TaskService().ListPids(ctx, &tasks.ListPidsRequest{ContainerID: one.GetId()})
		if err != nil {
			t.Fatal(err)
		}
		return len(resp.GetProcesses())
	}
	eventually(t, "one check to run and one to exit", func() bool { return left() == 4 }) // the task, sh, sleep and cat

	n.open(t)
	following, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = n.Wait(following, one.GetId())
	}()
	defer func() { stop(); <-done }()
	eventually(t, "the checks to exit", func() bool { return left() == 1 })
	eventually(t, "the checks' pipes to be removed", func() bool {
		entries, err := os.ReadDir(pipes)
		return err == nil && len(entries) == 0
	})
	for name, p := range map[string]client.Process{"running": running, "ended": ended, "made": created} {
		_, err := n.client.TaskService().Get(ctx, &tasks.GetRequest{ContainerID: one.GetId(), ExecID: p.ID()})
		if !errdefs.IsNotFound(errgrpc.ToNative(err)) {
			t.Errorf("containerd still has the %s exec: %v", name, err)
		}
	}
	code, output, err := n.Exec(t.Context(), one.GetId(), []string{"echo", "well"})
	if err != nil || code != 0 || output != "well\n" {
		t.Errorf("Exec after the daemon restart = %d, %q, %v", code, output, err)
	}
}

// TestHealthCheckTimeoutLeavesNoProcess makes a health check time out while it is being created or started. No process
// may be left running.
func TestHealthCheckTimeoutLeavesNoProcess(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, "echo up; exec sleep 1000")
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "up\n")
	for timeout := 5 * time.Millisecond; timeout < 200*time.Millisecond; timeout += 30 * time.Millisecond {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		if _, _, err := n.Exec(ctx, one.GetId(), []string{"/bin/sh", "-c", "sleep 996 | cat"}); err == nil {
			t.Error("Exec = nil, want an error")
		}
		cancel()
	}
	ctx := namespaces.WithNamespace(t.Context(), containerd.Namespace)
	eventually(t, "the task's exec processes to exit", func() bool {
		resp, err := n.client.TaskService().ListPids(ctx, &tasks.ListPidsRequest{ContainerID: one.GetId()})
		return err == nil && len(resp.GetProcesses()) == 1
	})
}

// startNodeReplacing starts a node on which a shell script replaces one command of runc. $runc is the real program.
func startNodeReplacing(t *testing.T, command, replacement string) *node {
	t.Helper()
	real := needs.Runtime(t)
	bin := t.TempDir()
	for _, name := range []string{"containerd", "containerd-shim-runc-v2"} {
		if err := os.Symlink(filepath.Join(real, name), filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	script := fmt.Sprintf("#!/bin/sh\nrunc=%s\ncase \" $* \" in\n*\" %s \"*) %s;;\nesac\nexec $runc \"$@\"\n", filepath.Join(real, "runc"), command, replacement)
	if err := os.WriteFile(filepath.Join(bin, "runc"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	return startNodeOf(t, bin)
}

func TestStopSignalNeedsNoRunc(t *testing.T) {
	n := startNodeReplacing(t, "kill", `case "$*" in *" 9") ;; *) exit 1;; esac`)
	n.busybox(t, box)
	one := task(box, "trap 'exit 7' TERM; echo up; sleep 1000 & wait")
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "up\n")
	if err := n.Signal(t.Context(), one); err != nil {
		t.Fatal(err)
	}
	if exit, err := n.Wait(t.Context(), one.GetId()); err != nil || exit.Code != 7 {
		t.Errorf("exit = %+v, %v, want code 7", exit, err)
	}
}

// TestHealthCheckTimeoutOnBusyHost uses a health check that is slow to start. The check must be canceled in time and
// leave no process running.
func TestHealthCheckTimeoutOnBusyHost(t *testing.T) {
	n := startNodeReplacing(t, "exec", `$runc "$@"; e=$?; sleep 7; exit $e`)
	n.busybox(t, box)
	one := task(box, "echo up; exec sleep 1000")
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "up\n")
	pids := func() int {
		ctx := namespaces.WithNamespace(t.Context(), containerd.Namespace)
		resp, err := n.client.TaskService().ListPids(ctx, &tasks.ListPidsRequest{ContainerID: one.GetId()})
		if err != nil {
			t.Error(err)
		}
		return len(resp.GetProcesses())
	}
	ctx, cancel := context.WithCancel(t.Context())
	given := make(chan error, 1)
	go func() {
		_, _, err := n.Exec(ctx, one.GetId(), []string{"/bin/sh", "-c", "sleep 996 | cat"})
		given <- err
	}()
	eventually(t, "the check to run", func() bool { return pids() == 4 }) // the task, sh, sleep and cat
	cancel()
	if err := <-given; !errors.Is(err, context.Canceled) {
		t.Errorf("Exec = %v, want context.Canceled", err)
	}
	eventually(t, "the task's exec processes to exit", func() bool { return pids() == 1 })
}

func TestSlowRuntimeDoesNotFailHealthChecks(t *testing.T) {
	n := startNodeReplacing(t, "exec", "sleep 3")
	n.busybox(t, box)
	one := task(box, "echo up; exec sleep 1000")
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "up\n")
	for line, want := range map[string]clusterpb.HealthStatus_State{
		"true": clusterpb.HealthStatus_STATE_HEALTHY, "sleep 10": clusterpb.HealthStatus_STATE_UNHEALTHY,
	} {
		check := executor.MergeHealth(&clusterpb.HealthCheck{
			Test: []string{"CMD-SHELL", line}, Retries: 1, Interval: durationpb.New(time.Millisecond), Timeout: durationpb.New(2 * time.Second),
		}, nil)
		ctx, stop := context.WithCancel(t.Context())
		checker, tracker := health.Checker{TaskID: one.GetId(), Check: check, Exec: n.Exec}, health.NewTracker(check, time.Now())
		checker.Run(ctx, tracker, func(*health.Tracker) { stop() })
		stop()
		if got := tracker.Status(); got.GetState() != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}

// crashedCheck creates a health check process that no daemon will clean up.
func (n *node) crashedCheck(ctx context.Context, t *testing.T, taskID, pipes, script string) client.Process {
	t.Helper()
	c, err := n.client.LoadContainer(ctx, taskID)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := c.Spec(ctx)
	if err != nil {
		t.Fatal(err)
	}
	main, err := c.Task(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	spec.Process.Args = []string{"/bin/sh", "-c", script}
	p, err := main.Exec(ctx, id.New(), spec.Process, cio.NewCreator(cio.WithStreams(nil, io.Discard, io.Discard), cio.WithFIFODir(pipes)))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// eventually waits for cond, at most twenty seconds.
func eventually(t *testing.T, desc string, cond func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for !cond() {
		if time.Now().After(deadline) {
			t.Fatalf("waited twenty seconds for %s", desc)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
