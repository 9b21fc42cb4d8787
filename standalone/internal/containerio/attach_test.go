package containerio

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/types/task"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	insidepb "github.com/muster/muster/proto/inside/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor"
)

// shim holds the reading end of a process's standard input.
type shim struct {
	tasks.TasksClient
	stdin  *os.File
	closed bool
}

func (s *shim) Get(context.Context, *tasks.GetRequest, ...grpc.CallOption) (*tasks.GetResponse, error) {
	return &tasks.GetResponse{Process: &task.Process{Stdin: s.stdin.Name()}}, nil
}

func (s *shim) CloseIO(context.Context, *tasks.CloseIORequest, ...grpc.CallOption) (*emptypb.Empty, error) {
	s.closed = true
	return &emptypb.Empty{}, nil
}

func (r *rig) attach(stdin bool) (executor.Process, *shim) {
	r.Helper()
	path := filepath.Join(r.TempDir(), "stdin")
	r.must(syscall.Mkfifo(path, 0o600))
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	r.must(err)
	r.Cleanup(func() { _ = pipe.Close() })
	s := &shim{stdin: pipe}
	r.all.Tasks = s
	p, err := r.all.Attach(r.Context(), &insidepb.Start{ContainerId: r.id, Stdin: stdin})
	r.must(err)
	return p, s
}

func TestAttachmentBeforeTheStartBelongsToTheNextRun(t *testing.T) {
	r := newRig(t)
	p, s := r.attach(true)
	written := make(chan error, 1)
	go func() {
		_, err := p.Write([]byte("hello\n"))
		written <- err
	}()
	r.start()
	r.must(<-written)
	var input string
	if _, err := fmt.Fscanln(s.stdin, &input); input != "hello" {
		t.Errorf("the process read %q, %v", input, err)
	}

	r.must(p.Signal(t.Context(), syscall.SIGINT))
	if code, err := p.Wait(t.Context(), nil); code != 130 || err != nil {
		t.Errorf("got the exit code %d (%v), want 130", code, err)
	}
	if r.demands.Load() == 0 {
		t.Error("the logger may stop while a client is attached")
	}
	r.must(p.Close(t.Context()))
	if r.demands.Load() != 0 {
		t.Error("the logger is kept running after the attachment has ended")
	}
}

func TestDisconnectClosesTheInputOnlyWithStdinOnce(t *testing.T) {
	for name, tt := range map[string]struct{ stdin, once, tty, want bool }{
		"run -i":               {stdin: true, once: true, want: true},
		"run -it":              {stdin: true, once: true, tty: true},
		"attach after run -di": {stdin: true},
		"attach --no-stdin":    {once: true},
	} {
		r := newRig(t, func(s *standalonepb.Spec) { s.StdinOnce, s.Task.Containers[0].Tty = tt.once, tt.tty })
		r.start()
		p, s := r.attach(tt.stdin)
		gone, disconnect := context.WithCancel(t.Context())
		disconnect()
		if _, err := p.Wait(gone, nil); !errors.Is(err, context.Canceled) || s.closed != tt.want {
			t.Errorf("%s: closed is %t (%v), want %t", name, s.closed, err, tt.want)
		}
		r.must(p.Close(t.Context()))
	}
}
