package containerd_test

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	shimpb "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/ttrpc"

	"github.com/muster/muster/worker/executor/containerd"
)

// TestExitWhileContainerdIsDown ends a process while neither containerd nor a daemon runs.
func TestExitWhileContainerdIsDown(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	job := task(box, `trap 'exit 7' TERM; echo started; sleep 1000 & wait`)
	n.run(t, job)
	n.awaitLine(t, job.GetId(), "started\n")
	status, err := n.Start(t.Context(), job)
	if err != nil {
		t.Fatal(err)
	}
	pid := int(status.GetPid())
	if err := errors.Join(n.managed.Stop(t.Context()), syscall.Kill(pid, syscall.SIGTERM)); err != nil {
		t.Fatal(err)
	}
	n.awaitExitAtShim(t, job.GetId())

	// The second daemon finds no shim, because the first one's containerd has removed it.
	for daemon := range 2 {
		n.open(t)
		managed := n.startContainerd(t)
		if err := containerd.Ready(t.Context(), n.client, 20*time.Second); err != nil {
			t.Fatal(err)
		}
		if status, err := n.Start(t.Context(), job); err != nil || status.GetExitCode() != 7 {
			t.Fatalf("daemon %d: Start returned %v, %v; want the exit code 7 of the first process", daemon, status, err)
		}
		if exit := n.wait(t, job.GetId()); exit.Code != 7 {
			t.Fatalf("daemon %d: the exit is %+v, want the code 7", daemon, exit)
		}
		if daemon == 0 {
			if err := managed.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}

	if err := n.Reset(t.Context(), job.GetId()); err != nil {
		t.Fatal(err)
	}
	n.run(t, job)
	if status, err := n.Start(t.Context(), job); err != nil || !alive(int(status.GetPid())) {
		t.Errorf("after a restart in place, Start returned %v, %v; want a running process", status, err)
	}
}

func (n *node) awaitExitAtShim(t *testing.T, id string) {
	t.Helper()
	conn, err := net.Dial("unix", n.managed.ShimSocket(id))
	if err != nil {
		t.Fatal(err)
	}
	client := ttrpc.NewClient(conn)
	defer client.Close()
	if _, err := shimpb.NewTTRPCTaskClient(client).Wait(t.Context(), &shimpb.WaitRequest{ID: id}); err != nil {
		t.Fatal(err)
	}
}
