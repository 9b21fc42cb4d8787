package containerd_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/worker/executor"
)

// TestSlowAttachDelaysNothingElse blocks as many preparations in the network's Attach as the executor admits. Their
// snapshots must still be created, and a prepared task must still start.
func TestSlowAttachDelaysNothingElse(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.busybox(t, "busybox:latest")
	prepared := task("busybox:latest", "true")
	if err := n.Prepare(t.Context(), executor.Request{Task: prepared}, func(string) {}); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n.network.Path = func(string) string {
		<-ctx.Done()
		return ""
	}
	for range 2 * runtime.NumCPU() {
		blocked := task("busybox:latest", "true")
		wg.Go(func() { _ = n.Prepare(t.Context(), executor.Request{Task: blocked}, func(string) {}) })
		for {
			_, err := n.client.SnapshotService("overlayfs").Stat(ctx, blocked.GetId())
			if err == nil {
				break
			}
			if !wait.Sleep(ctx, 10*time.Millisecond) {
				t.Fatalf("no snapshot during the attach: %v", err)
			}
		}
	}
	if _, err := n.Start(ctx, prepared); err != nil {
		t.Errorf("start: %v", err)
	}
}
