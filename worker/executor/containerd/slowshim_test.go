package containerd

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	shimpb "github.com/containerd/containerd/api/runtime/task/v3"
	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/ttrpc"
	"golang.org/x/sys/unix"
)

// blockedShim responds only after it has ignored enough queries to count as hung.
type blockedShim struct {
	shimpb.TTRPCTaskService

	queries atomic.Int32
	done    <-chan struct{}
}

func (s *blockedShim) State(context.Context, *shimpb.StateRequest) (*shimpb.StateResponse, error) {
	if s.queries.Add(1) <= shimQueries {
		<-s.done
	}
	return &shimpb.StateResponse{Status: taskpb.Status_STOPPED, ExitStatus: 7}, nil
}

// TestBlockedShimKeepsTheOnlyExitStatus covers a shim that has reaped its process on a kernel before Linux 6.15.
func TestBlockedShimKeepsTheOnlyExitStatus(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server, err := ttrpc.NewServer()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	shimpb.RegisterTTRPCTaskService(server, &blockedShim{done: t.Context().Done()})
	go func() { _ = server.Serve(t.Context(), listener) }()

	// Like a pidfd on such a kernel, this descriptor is readable and provides no status.
	fd, err := unix.Eventfd(1, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	process := exitWatcher{fd: fd}
	defer process.close()

	x := &Executor{cfg: Config{RunDir: dir, ShimSocket: func(string) string { return socket }, Log: slog.New(slog.DiscardHandler)}}
	if exit, err := x.exitFromShim(t.Context(), "job", process); err != nil || exit.Code != 7 {
		t.Errorf("the exit is %+v, %v, want the code 7", exit, err)
	}
}
