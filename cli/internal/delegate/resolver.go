package delegate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// readOnly lists the shared commands that cannot harm a wrong target.
var readOnly = []string{"inspect", "logs", "stats", "top", "wait"}

// resolver resolves the targets of a shared command to tasks, services or standalone containers.
type resolver struct {
	conn    grpc.ClientConnInterface
	command string
}

// hasContainers reports whether a target is a standalone container. In that case, no target may be a task or service.
func (r resolver) hasContainers(ctx context.Context, targets []string) (bool, error) {
	var containers, others []string
	for _, name := range targets {
		switch found, err := r.isContainer(ctx, name); {
		case err != nil:
			return false, err
		case found:
			containers = append(containers, name)
		default:
			others = append(others, name)
		}
	}
	if len(containers) == 0 {
		return false, nil
	}
	for _, name := range others {
		switch found, err := r.isTask(ctx, name, false); {
		case err != nil:
			return false, err
		case found:
			return false, command.Misusef("%s is a standalone container and %s is a task or service: use a separate command for each",
				text.Quote(containers[0]), text.Quote(name))
		}
	}
	return true, nil
}

// isContainer reports whether name refers to a standalone container. A task or service with the same name takes
// precedence. If name is only a prefix of the container's ID, then even a task or service whose ID has that prefix
// takes precedence.
func (r resolver) isContainer(ctx context.Context, name string) (bool, error) {
	found, err := containerspb.NewContainerServiceClient(r.conn).LocateContainer(ctx, &containerspb.LocateContainerRequest{Name: name})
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
	ctx = call.AcceptStale(ctx) // standalone containers must be usable without a quorum
	s, err := controlpb.NewServiceServiceClient(r.conn).GetService(ctx, &controlpb.GetServiceRequest{Service: name})
	if r.failed(err) {
		return false, r.undecided(name, err)
	}
	if !exact && hasMatch(err) || s.GetService().GetSpec().GetName() == name {
		return true, nil
	}
	t, err := controlpb.NewTaskServiceClient(r.conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: name})
	if r.failed(err) {
		return false, r.undecided(name, err)
	}
	return !exact && hasMatch(err) || err == nil && (t.GetTask().GetId() == name || !strings.HasPrefix(t.GetTask().GetId(), name)), nil
}

// hasMatch reports whether a lookup found an object, or several objects with an ambiguous prefix.
func hasMatch(err error) bool { return err == nil || errdefs.IsInvalidArgument(err) }

// failed reports whether the command must stop, because a lookup leaves open whether the object exists.
func (r resolver) failed(err error) bool {
	absent := errdefs.IsNotFound(err) || call.IsNoCluster(err) || call.IsOnWorker(err)
	return !hasMatch(err) && !absent && !slices.Contains(readOnly, r.command)
}

func (r resolver) undecided(name string, cause error) error {
	return fmt.Errorf(`cannot check whether %s is a task or service (for a standalone container, use "muster container %s"): %w`,
		text.Quote(name), r.command, cause)
}

// onlyContainers reports whether the targets must be standalone containers. That can be true only if the node is not in
// a cluster. The error for a misspelled name is then "no such container", not advice to create a cluster.
func (r resolver) onlyContainers(ctx context.Context, targets []string) bool {
	if _, err := Container.find(); err != nil || r.command == "inspect" || slices.Contains(targets, command.Self) {
		return false
	}
	status, err := nodepb.NewLocalServiceClient(r.conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	return err == nil && status.GetState() == nodepb.GetStatusResponse_STATE_INACTIVE
}
