package inside

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Finder implements FinderService.
type Finder struct {
	insidepb.UnimplementedFinderServiceServer

	// Tasks yields the tasks visible to this node. If a name matches none of these tasks, Scope is appended to the
	// error message.
	Tasks func() iter.Seq[*clusterpb.Task]
	Scope string
	// Hostname returns the name of a node.
	Hostname func(nodeID string) string
	// Image resolves an image. If it is nil, nodes use their local copy or pull from the registry.
	Image func(context.Context, *insidepb.FindImageRequest) (*insidepb.Image, error)
}

// FindImage resolves an image to its content and the sources that a node can fetch it from.
func (f Finder) FindImage(ctx context.Context, r *insidepb.FindImageRequest) (*insidepb.FindImageResponse, error) {
	if f.Image == nil {
		return &insidepb.FindImageResponse{Image: &insidepb.Image{Reference: r.GetImage()}}, nil
	}
	image, err := f.Image(ctx, r)
	return &insidepb.FindImageResponse{Image: image}, err
}

// FindContainer finds the container that a user names.
func (f Finder) FindContainer(_ context.Context, r *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	name, container, _ := strings.Cut(r.GetTarget(), ":")
	named := pod.Named(f.Tasks(), name, f.Hostname)
	if len(named) == 0 {
		return nil, errdefs.ErrNotFound.WithMessage("no task, and no service with tasks, is named " + text.Quote(name) + f.Scope)
	}
	t, err := choose(named, name, r.GetExact())
	if err != nil {
		return nil, err
	}
	var names []string
	for _, c := range t.GetSpec().GetContainers() {
		if pod.ContainerName(c) == cmp.Or(container, pod.MainName) {
			return &insidepb.FindContainerResponse{
				NodeId: t.GetNodeId(), TaskId: t.GetId(), ContainerId: pod.ContainerID(t.GetId(), c.GetName()),
				Name: pod.ShortName(t), Tty: c.GetTty(), Stdin: c.GetStdin(),
			}, nil
		}
		names = append(names, pod.ContainerName(c))
	}
	return nil, fmt.Errorf("container %s: task %s has only these containers: %s: %w", text.Quote(container), pod.ShortName(t), strings.Join(names, ", "), errdefs.ErrInvalidArgument)
}

// choose picks one of the tasks that match a name. The choice is stable while the tasks are unchanged, so consecutive
// commands of a user reach the same task.
func choose(tasks []*clusterpb.Task, name string, exact bool) (*clusterpb.Task, error) {
	// Unless the name refers to a service, it may be ambiguous: several task IDs may share a prefix, and several nodes
	// may report the same name.
	some := tasks[0]
	inOtherSlot := func(t *clusterpb.Task) bool { return pod.ShortName(t) != pod.ShortName(some) }
	if name != some.GetServiceName() && name != some.GetServiceId() && slices.ContainsFunc(tasks, inOtherSlot) {
		return nil, fmt.Errorf("task %s is ambiguous: %d match; use the full id: %w", text.Quote(name), len(tasks), errdefs.ErrInvalidArgument)
	}
	best := slices.MinFunc(tasks, func(a, b *clusterpb.Task) int {
		return cmp.Or(cmp.Compare(fitness(b), fitness(a)), cmp.Compare(a.GetSlot(), b.GetSlot()), lifecycle.NewestFirst(a, b))
	})
	switch {
	case fitness(best) == unreachable:
		return nil, fmt.Errorf("task %s is not running: its state is %s: %w", pod.ShortName(best), lifecycle.Name(best.GetStatus().GetState()), errdefs.ErrFailedPrecondition)
	case exact && slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return lifecycle.Wanted(t) && t.GetSlot() != best.GetSlot() }):
		return nil, fmt.Errorf("service %s has several tasks: specify one, such as %s: %w", best.GetServiceName(), pod.ShortName(best), errdefs.ErrInvalidArgument)
	}
	return best, nil
}

// Fitness levels for choosing a task, from worst to best.
const (
	unreachable = iota
	stopping
	preparing
	started
	serving
)

func fitness(t *clusterpb.Task) int {
	switch state := t.GetStatus().GetState(); {
	case t.GetNodeId() == "" || lifecycle.Ended(state):
		return unreachable
	case !lifecycle.Wanted(t):
		return stopping
	case state < lifecycle.Starting:
		return preparing
	case !lifecycle.Serving(t):
		return started
	}
	return serving
}
