package containerd_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
		one := task(box, "exec sleep 1000")
		n.run(t, one)
		status, err := n.Start(t.Context(), one)
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, int(status.GetPid()))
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

// startContainerd starts the node's containerd as a new daemon does, and leaves it running.
func (n *node) startContainerd(t *testing.T) *containerd.Managed {
	t.Helper()
	managed, err := containerd.NewManaged(containerd.ManagedConfig{
		BinDir: needs.Runtime(t), StateDir: filepath.Join(n.dir, "containerd"), RunDir: filepath.Join(n.dir, "run"),
	})
	if err != nil {
		t.Fatal(err)
	}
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
