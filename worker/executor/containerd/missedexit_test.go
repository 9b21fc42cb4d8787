package containerd_test

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	shimpb "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/ttrpc"

	"github.com/muster/muster/proto/id"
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

// TestShimsAreQueriedOnceAtStartup stands in for the shim of a standalone container.
func TestShimsAreQueriedOnceAtStartup(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	n.runSleep(t)
	if err := n.managed.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	containerID := id.NewStandalone()
	files := filepath.Join(n.dir, "state", "tasks", containerID)
	bundle := filepath.Join(n.dir, "run", "state", "io.containerd.runtime.v2.task", containerd.Namespace, containerID)
	socket := n.managed.ShimSocket(containerID)
	if err := errors.Join(os.MkdirAll(files, 0o700), os.MkdirAll(bundle, 0o700), os.MkdirAll(filepath.Dir(socket), 0o700)); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(files)
	shim, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer shim.Close()
	var queries atomic.Int32
	go func() {
		for conn, err := shim.Accept(); err == nil; conn, err = shim.Accept() {
			queries.Add(1)
			_ = conn.Close()
		}
	}()

	n.startContainerd(t) // this passes the executor to KeepExits
	containerd.NewStandalone(t.Context(), n.Executor, n.images)
	if got := queries.Load(); got != 1 {
		t.Errorf("the shim got %d queries, want 1", got)
	}
	if err := containerd.Ready(t.Context(), n.client, 20*time.Second); err != nil {
		t.Fatal(err)
	}
}

// TestStaleExitRecordIsIgnored gives a running container the record of an earlier process, as a release without such records
// does when it restarts the container.
func TestStaleExitRecordIsIgnored(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, exitsWith7)
	pid := n.runUntilStarted(t, one)
	record := filepath.Join(n.dir, "run", "exits", one.GetId())
	writeStale := func() {
		t.Helper()
		if err := errors.Join(os.MkdirAll(filepath.Dir(record), 0o700), os.WriteFile(record, []byte(`{"Code": 3}`), 0o600)); err != nil {
			t.Fatal(err)
		}
	}

	writeStale()
	if status, err := n.Start(t.Context(), one); err != nil || int(status.GetPid()) != pid {
		t.Errorf("Start returned %v, %v; want the running process %d", status, err, pid)
	}

	if err := n.managed.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.startContainerd(t)
	if err := containerd.Ready(t.Context(), n.client, 20*time.Second); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(record); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the record outlasts containerd's start: %v", err)
	}

	writeStale()
	sendSignal(t, pid, syscall.SIGTERM)
	n.awaitExitAtShim(t, one.GetId())
	exited := time.Now()
	if exit := n.wait(t, one.GetId()); exit.Code != 7 {
		t.Errorf("the exit of the task is %+v, want the code 7", exit)
	}
	exit, err := containerd.NewStandalone(t.Context(), n.Executor, n.images).Wait(t.Context(), one.GetId())
	if err != nil || exit.Code != 7 || exit.At.IsZero() || exit.At.After(exited) {
		t.Errorf("the exit of a standalone container is %+v, %v; want the code 7 before %s", exit, err, exited)
	}
}

func (n *node) awaitExitAtShim(t *testing.T, containerID string) {
	t.Helper()
	conn, err := net.Dial("unix", n.managed.ShimSocket(containerID))
	if err != nil {
		t.Fatal(err)
	}
	client := ttrpc.NewClient(conn)
	defer client.Close()
	if _, err := shimpb.NewTTRPCTaskClient(client).Wait(t.Context(), &shimpb.WaitRequest{ID: containerID}); err != nil {
		t.Fatal(err)
	}
}
