package containerd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/proto/pod"
)

// FrozenFor implements freeze.Meter.
func (x *Executor) FrozenFor(id string) time.Duration { return x.cfg.Gate.FrozenFor(id) }

// FrozenFor implements freeze.Meter.
func (s *Standalone) FrozenFor(id string) time.Duration { return s.x.FrozenFor(id) }

func (x *Executor) freezer(id string) cgroup.Freezer {
	return cgroup.FreezerOf(x.host.cgroups, x.cgroup(id), x.host.Unified)
}

// Freezable returns the runtime for a node's freezer. With the standalone executor, it covers the node's tasks too.
func Freezable(x *Executor) freeze.Runtime { return freezable{x} }

type freezable struct{ x *Executor }

// Containers implements freeze.Runtime. A workload without a process needs no response from containerd, so its volumes can
// still be captured for a failover.
func (f freezable) Containers(ctx context.Context, workloadID string) ([]freeze.Container, error) {
	return withFallback(f.x.inNamespace(ctx),
		func(ctx context.Context) ([]freeze.Container, error) { return f.list(ctx, workloadID) },
		onceTrue[[]freeze.Container](func() bool { return f.x.hasNoProcess(workloadID) }, nil))
}

func (f freezable) list(ctx context.Context, workloadID string) (list []freeze.Container, err error) {
	records, err := f.x.containers().List(ctx, fmt.Sprintf("id~=%q", "^"+regexp.QuoteMeta(workloadID)+"([.]|$)"))
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", toErrdefs(err))
	}
	for _, record := range records {
		if strings.HasSuffix(record.ID, pauseSuffix) {
			continue
		}
		c, err := f.describe(ctx, record)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		case exists(string(c.Cgroup)):
			list = append(list, c)
		case c.Running:
			return nil, fmt.Errorf("%s is running, but %s does not exist: %w", c.Name, c.Cgroup, errdefs.ErrUnavailable)
		}
	}
	slices.SortFunc(list, func(a, b freeze.Container) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

func (f freezable) describe(ctx context.Context, record containers.Container) (freeze.Container, error) {
	id, workloadID := record.ID, pod.TaskID(record.ID)
	c := freeze.Container{ID: id, Name: fmt.Sprintf("container %.12s%s", workloadID, id[len(workloadID):]), Cgroup: f.x.freezer(id)}
	if service := record.Labels[serviceLabel]; service != "" {
		c.Name += " (service " + service + ")"
	}
	p, err := f.x.process(ctx, id)
	if err != nil && !errdefs.IsNotFound(err) {
		return c, err
	}
	c.Running = running(p) || p == nil && f.x.orphanPid(id) != 0
	if c.Settings, err = snapshothook.Parse(record.Labels); strings.Contains(id, debugInfix) {
		c.Settings, err = snapshothook.Settings{Freeze: true}, nil // the hooks of its image are not meant for a shell
	}
	return c, err
}

// Exec implements freeze.Runtime. It keeps the end of the output, where a verbose dump reports its error.
func (f freezable) Exec(ctx context.Context, id string, argv []string) (int32, string, error) {
	ctx = f.x.inNamespace(ctx)
	f.x.endStaleExecs(ctx, id) // a pre hook of the previous daemon must not outlast its post hook
	spec, err := f.x.execSpec(ctx, id, argv)
	if err != nil {
		return -1, "", err
	}
	return f.x.awaitCheck(ctx, id, spec, &boundedBuffer{tail: true})
}

// gatedTasks delays the calls that would add a process to a frozen workload, thaw it, or fail because it is frozen.
type gatedTasks struct {
	tasks.TasksClient
	gate *freeze.Gate
}

func gated[Request interface{ GetContainerID() string }, Response comparable](ctx context.Context, gate *freeze.Gate,
	call func(context.Context, Request, ...grpc.CallOption) (Response, error), r Request, opts []grpc.CallOption,
) (resp Response, err error) {
	leave, err := gate.Enter(ctx, r.GetContainerID())
	if err != nil {
		return resp, err
	}
	defer leave()
	return call(ctx, r, opts...)
}

func (t gatedTasks) Create(ctx context.Context, r *tasks.CreateTaskRequest, opts ...grpc.CallOption) (*tasks.CreateTaskResponse, error) {
	return gated(ctx, t.gate, t.TasksClient.Create, r, opts)
}

func (t gatedTasks) Start(ctx context.Context, r *tasks.StartRequest, opts ...grpc.CallOption) (*tasks.StartResponse, error) {
	return gated(ctx, t.gate, t.TasksClient.Start, r, opts)
}

func (t gatedTasks) Kill(ctx context.Context, r *tasks.KillRequest, opts ...grpc.CallOption) (*emptypb.Empty, error) {
	return gated(ctx, t.gate, t.TasksClient.Kill, r, opts)
}

func (t gatedTasks) Pause(ctx context.Context, r *tasks.PauseTaskRequest, opts ...grpc.CallOption) (*emptypb.Empty, error) {
	return gated(ctx, t.gate, t.TasksClient.Pause, r, opts)
}

func (t gatedTasks) Resume(ctx context.Context, r *tasks.ResumeTaskRequest, opts ...grpc.CallOption) (*emptypb.Empty, error) {
	return gated(ctx, t.gate, t.TasksClient.Resume, r, opts)
}

func (t gatedTasks) Update(ctx context.Context, r *tasks.UpdateTaskRequest, opts ...grpc.CallOption) (*emptypb.Empty, error) {
	return gated(ctx, t.gate, t.TasksClient.Update, r, opts)
}

func (t gatedTasks) Delete(ctx context.Context, r *tasks.DeleteTaskRequest, opts ...grpc.CallOption) (*tasks.DeleteResponse, error) {
	return gated(ctx, t.gate, t.TasksClient.Delete, r, opts)
}
