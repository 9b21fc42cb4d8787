package containerd_test

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/v2/defaults"
	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/worker/executor/containerd"
)

// The container counts its runs in a file, and uses the count as its exit status.
func TestStandaloneKeepsItsFilesAndReportsTheCurrentRun(t *testing.T) {
	n, ctx := startNode(t), t.Context()
	n.busybox(t, "app")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	x := n.newExecutor(t, true)
	s := containerd.NewStandalone(ctx, x, n.images)
	img, err := s.Image(ctx, "app", "")
	must(err)
	c := containerd.Container{Image: img, Task: task("app", "echo >>/runs; exit $(wc -l </runs)", func(s *clusterpb.TaskSpec) {
		s.Networks = []*clusterpb.AttachmentSpec{{Network: network.None}}
	})}
	containerID := id.NewStandalone()
	c.Task.Id = containerID
	must(s.Create(ctx, c))
	defer func() { must(s.Remove(ctx, containerID)) }()
	run := func(want int32) {
		t.Helper()
		_, errLoad := s.Load(ctx, c)
		_, errRun := s.Run(ctx, containerID)
		exit, err := s.Wait(ctx, containerID)
		if must(cmp.Or(errLoad, errRun, err)); exit.Code != want {
			t.Fatalf("run %d exited with %d", want, exit.Code)
		}
	}
	run(1)

	// Simulate a daemon restart. The new daemon finds the exited process, but never reaps it, because the previous
	// daemon has already recorded the exit.
	s = containerd.NewStandalone(ctx, x, n.images)
	run(2)

	// Act like the sweeper of release 08fe4ff7, which treats the container as an unknown task. It deletes the process,
	// the container record and the snapshot named after the container's ID. That snapshot must not exist, or a
	// downgrade would lose the container's files; see rootKey.
	must(cmp.Or(s.Reap(ctx, containerID), n.client.ContainerService().Delete(ctx, containerID)))
	if err := n.client.SnapshotService(defaults.DefaultSnapshotter).Remove(ctx, containerID); !errdefs.IsNotFound(err) {
		t.Fatalf("removal of the snapshot with the container's ID: %v", err)
	}
	run(3)

	// An interrupted start can leave nothing but runc's state, because systemd removes an empty cgroup.
	states, err := filepath.Glob(filepath.Join(n.dir, "run", "runc", "*", containerID))
	if must(cmp.Or(err, s.Reap(ctx, containerID))); len(states) != 1 {
		t.Fatalf("runc's state is in %q, want one directory", states)
	}
	must(os.Mkdir(states[0], 0o700))
	run(4)
}
