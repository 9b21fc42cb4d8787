package worker

import (
	"context"
	"log/slog"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

type countingRefresher struct {
	calls int
	err   error
}

func (r *countingRefresher) RefreshFiles(context.Context, executor.Request) error {
	r.calls++
	return r.err
}

func TestLiveFilesAreRefreshedWhenTheyMayDiffer(t *testing.T) {
	s := task.Snapshot{Task: &clusterpb.Task{
		Spec:  &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{}, {Name: "sidecar"}}},
		Files: []*clusterpb.ResolvedFile{{Live: &clusterpb.LiveFile{}}},
	}}
	var x countingRefresher
	l := &liveFiles{executor: &x, log: slog.New(slog.DiscardHandler), tasks: func() map[string]task.Snapshot { return map[string]task.Snapshot{"t": s} }}
	for _, step := range []struct {
		name   string
		change func()
		calls  int
	}{
		{"the daemon starts", func() {}, 2},
		{"nothing changes", func() {}, 0},
		{"a container starts", func() { s.Status = &clusterpb.TaskStatus{At: timestamppb.Now()} }, 2},
		{"a new revision cannot be fetched", func() { s.Task, x.err = proto.CloneOf(s.Task), errdefs.ErrUnavailable }, 2},
		{"the managers return", func() { x.err = nil }, 2},
		{"the task ends", func() { s.Status, s.Released = nil, true }, 0},
	} {
		x.calls = 0
		step.change()
		if ok := l.sync(t.Context()); ok != (x.err == nil) || x.calls != step.calls {
			t.Errorf("%s: ok is %v after %d calls, want %d calls", step.name, ok, x.calls, step.calls)
		}
	}
}
