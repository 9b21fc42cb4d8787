package delegate

import (
	"context"
	"io"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/api/targets"
	"github.com/muster/muster/internal/text"
	insidepb "github.com/muster/muster/proto/inside/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// readOnly lists the shared commands that cannot harm a wrong target.
var readOnly = []string{"inspect", "logs", "stats", "top", "wait"}

// resolver has the daemon resolve the targets of a shared command.
type resolver struct {
	conn    grpc.ClientConnInterface
	command string
	notices io.Writer
}

// hasContainers reports whether a target is a standalone container. In that case, no target may be a task or service.
func (r resolver) hasContainers(ctx context.Context, names []string) (bool, error) {
	if len(names) == 0 {
		return false, nil
	}
	request := &insidepb.ResolveTargetsRequest{Names: names, Command: r.command, ReadOnly: slices.Contains(readOnly, r.command)}
	var found *insidepb.ResolveTargetsResponse
	err := client.AwaitLeader(ctx, r.notices, func() (err error) { // a worker needs a manager for the lookup
		found, err = insidepb.NewFinderServiceClient(r.conn).ResolveTargets(ctx, request)
		return err
	})
	if errdefs.IsNotImplemented(err) { // the daemon runs an older release
		daemon := targets.Remote{Conn: r.conn}
		found, err = targets.Resolve(ctx, daemon, daemon, request)
	}
	switch {
	case errdefs.IsPermissionDenied(err): // only admins can use standalone containers
	case err != nil && !request.GetReadOnly():
		return false, err
	case len(found.GetTasks()) > 0:
		return false, command.Misusef("%s is a standalone container and %s is a task or service: use a separate command for each",
			text.Quote(found.GetContainers()[0]), text.Quote(found.GetTasks()[0]))
	}
	return len(found.GetContainers()) > 0, nil
}

// onlyContainers reports whether the targets must be standalone containers. That can be true only if the node is not in
// a cluster. The error for a misspelled name is then "no such container", not advice to create a cluster.
func (r resolver) onlyContainers(ctx context.Context, names []string) bool {
	if _, err := Container.find(); err != nil || r.command == "inspect" || slices.Contains(names, command.Self) {
		return false
	}
	status, err := nodepb.NewLocalServiceClient(r.conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	return err == nil && status.GetState() == nodepb.GetStatusResponse_STATE_INACTIVE
}
