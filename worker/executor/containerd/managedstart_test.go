package containerd_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/worker/executor/containerd"
)

// The daemon stops containerd while it starts if the daemon is restarted twice in a row, or fails at startup.
func TestStopWhileContainerdStartsKeepsContainers(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	var pids []int
	for range 8 {
		pids = append(pids, n.runSleep(t))
	}
	if err := n.managed.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		managed := n.startContainerd(t)
		n.awaitShimLoad(t, managed.Pid())
		if err := managed.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	n.startContainerd(t)
	if err := containerd.Ready(t.Context(), n.client, 20*time.Second); err != nil {
		t.Fatal(err)
	}
	for _, pid := range pids {
		if !alive(pid) {
			t.Errorf("the container with process %d was killed", pid)
		}
	}
}

// A shim responds slowly if the host is overloaded or has swapped it out.
func TestSlowShimKeepsItsContainer(t *testing.T) {
	const containerdDefault = 5 * time.Second
	n := startNode(t)
	n.busybox(t, box)
	pid := n.runSleep(t)
	shim := parentOf(t, pid)
	if err := errors.Join(n.managed.Stop(t.Context()), syscall.Kill(shim, syscall.SIGSTOP)); err != nil {
		t.Fatal(err)
	}
	resume := sync.OnceFunc(func() { _ = syscall.Kill(shim, syscall.SIGCONT) })
	defer resume()
	n.awaitShimLoad(t, n.startContainerd(t).Pid())
	time.Sleep(containerdDefault + time.Second)
	resume()
	if err := containerd.Ready(t.Context(), n.client, 20*time.Second); err != nil {
		t.Fatal(err)
	}
	if !alive(pid) {
		t.Error("the container was killed")
	}
}

// runSleep starts a container, and returns the ID of its process.
func (n *node) runSleep(t *testing.T) int {
	t.Helper()
	one := task(box, "exec sleep 1000")
	n.run(t, one)
	status, err := n.Start(t.Context(), one) // a second start only returns the status
	if err != nil {
		t.Fatal(err)
	}
	return int(status.GetPid())
}

func parentOf(t *testing.T, pid int) (parent int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, field, _ := strings.Cut(string(status), "\nPPid:")
	if _, err := fmt.Sscan(field, &parent); err != nil {
		t.Fatal(err)
	}
	return parent
}

// startContainerd starts the node's containerd as a new daemon does, and leaves it running.
func (n *node) startContainerd(t *testing.T) *containerd.Managed {
	t.Helper()
	managed, err := containerd.NewManaged(containerd.ManagedConfig{
		BinDir: needs.Runtime(t), StateDir: filepath.Join(n.dir, "containerd"), RunDir: filepath.Join(n.dir, "run"),
	})
	if err != nil {
		t.Fatal(err)
	}
	managed.KeepExits(n.Executor)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- managed.Run(ctx) }()
	poll(t, "containerd's process", func() bool { return managed.Pid() != 0 })
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return managed
}

// awaitShimLoad waits until containerd has opened the log of a shim, which it does before it connects to the shim.
func (n *node) awaitShimLoad(t *testing.T, pid int) {
	t.Helper()
	isShimLog := func(descriptor string) bool {
		path, _ := os.Readlink(descriptor)
		return strings.HasPrefix(path, n.dir) && filepath.Base(path) == "log"
	}
	poll(t, "containerd to load a shim", func() bool {
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		return slices.ContainsFunc(descriptors, isShimLog)
	})
}

func poll(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !isDone(); time.Sleep(200 * time.Microsecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
