// Package targets decides whether a name in a command refers to a standalone container, or to a task or service. The
// daemon serves the decision as ResolveTargets.
package targets

import (
	"context"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// maxCommand limits the name of a command in an error, in bytes.
const maxCommand = 32

// Locator finds a container of either kind, as ContainerService does.
type Locator interface {
	LocateContainer(context.Context, *containerspb.LocateContainerRequest) (*containerspb.LocateContainerResponse, error)
}

// Cluster finds services and tasks by name, ID or ID prefix. An ambiguous prefix returns InvalidArgument.
type Cluster interface {
	Service(ctx context.Context, name string) (*clusterpb.Service, error)
	Task(ctx context.Context, name string) (*clusterpb.Task, error)
}

// Resolve implements ResolveTargets of FinderService.
func Resolve(ctx context.Context, node Locator, cluster Cluster, request *insidepb.ResolveTargetsRequest) (*insidepb.ResolveTargetsResponse, error) {
	r := resolver{node, cluster, request}
	out := new(insidepb.ResolveTargetsResponse)
	var others []string
	for _, name := range request.GetNames() {
		switch found, err := r.isContainer(ctx, name); {
		case err != nil:
			return nil, err
		case found:
			out.Containers = append(out.Containers, name)
		default:
			others = append(others, name)
		}
	}
	if len(out.GetContainers()) == 0 {
		return out, nil
	}
	for _, name := range others {
		switch found, err := r.isTask(ctx, name, false); {
		case err != nil:
			return nil, err
		case found:
			out.Tasks = append(out.Tasks, name)
		}
	}
	return out, nil
}

type resolver struct {
	node    Locator
	cluster Cluster
	request *insidepb.ResolveTargetsRequest
}

// isContainer reports whether name refers to a standalone container. A task or service with the same name takes
// precedence. If name is only a prefix of the container's ID, then even a task or service whose ID has that prefix
// takes precedence.
func (r resolver) isContainer(ctx context.Context, name string) (bool, error) {
	if name == "" { // a prefix of every ID
		return false, nil
	}
	found, err := r.node.LocateContainer(ctx, &containerspb.LocateContainerRequest{Name: name})
	switch {
	case r.failed(err) && !errdefs.IsPermissionDenied(err) && !errdefs.IsNotImplemented(err):
		return false, err
	case !id.IsStandalone(found.GetContainerId()):
		return false, nil
	case found.GetContainerId() == name:
		return true, nil
	}
	task, err := r.isTask(ctx, name, !strings.HasPrefix(found.GetContainerId(), name))
	return !task, err
}

// isTask reports whether name refers to a task or service. If exact is set, a prefix of an ID does not count.
func (r resolver) isTask(ctx context.Context, name string, exact bool) (bool, error) {
	s, err := r.cluster.Service(ctx, name)
	if r.failed(err) {
		return false, r.undecided(name, err)
	}
	if !exact && hasMatch(err) || s.GetSpec().GetName() == name {
		return true, nil
	}
	t, err := r.cluster.Task(ctx, name)
	if r.failed(err) {
		return false, r.undecided(name, err)
	}
	return !exact && hasMatch(err) || err == nil && (t.GetId() == name || !strings.HasPrefix(t.GetId(), name)), nil
}

// hasMatch reports whether a lookup found an object, or several objects with an ambiguous prefix.
func hasMatch(err error) bool { return err == nil || errdefs.IsInvalidArgument(err) }

// failed reports whether the command must stop, because a lookup leaves open whether the object exists.
func (r resolver) failed(err error) bool {
	absent := errdefs.IsNotFound(err) || call.IsNoCluster(err) || call.IsOnWorker(err)
	return !hasMatch(err) && !absent && !r.request.GetReadOnly()
}

func (r resolver) undecided(name string, cause error) error {
	return fmt.Errorf(`cannot check whether %s is a task or service (for a standalone container, use "muster container %s"): %w`,
		text.Quote(name), text.Clean(r.request.GetCommand(), maxCommand), cause)
}
