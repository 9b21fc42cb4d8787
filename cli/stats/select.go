package stats

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// newQuery selects the tasks that the arguments name, or all tasks if there are no arguments.
func newQuery(ctx context.Context, env *command.Env, args []string) (*query, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	q := &query{conn: conn, local: slices.Equal(args, []string{command.Self})}
	if q.local {
		id, err := command.NodeID(ctx, env, command.Self)
		q.nodes = []*clusterpb.Node{{Id: id}}
		return q, err
	}
	if err := q.listNodes(ctx); err != nil {
		return nil, err
	}
	return q, noun.ForEach(args, func(name string) error { return q.add(ctx, env, name) })
}

// add resolves name as a service, a node or a task, in that order, and selects it. A node name takes
// precedence over a service ID prefix.
func (q *query) add(ctx context.Context, env *command.Env, name string) error {
	isNode := name == command.Self ||
		slices.ContainsFunc(q.nodes, func(n *clusterpb.Node) bool { return n.GetDescription().GetHostname() == name })
	svc, err := q.service(ctx, name)
	if err == nil && (!isNode || svc.GetSpec().GetName() == name) {
		q.serviceIDs = append(q.serviceIDs, svc.GetId())
		return nil
	}
	if !isNode && !errdefs.IsNotFound(err) {
		return err
	}
	if id, err := command.NodeID(ctx, env, name); !errdefs.IsNotFound(err) {
		q.nodeIDs = append(q.nodeIDs, id)
		return err
	}
	if r, err := controlpb.NewTaskServiceClient(q.conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: name}); !errdefs.IsNotFound(err) {
		q.taskIDs, q.taskHosts = append(q.taskIDs, r.GetTask().GetId()), append(q.taskHosts, r.GetTask().GetNodeId())
		return err
	}
	return fmt.Errorf("no service, node or task named %q: %w", name, errdefs.ErrNotFound)
}

func (q *query) service(ctx context.Context, name string) (*clusterpb.Service, error) {
	r, err := controlpb.NewServiceServiceClient(q.conn).GetService(ctx, &controlpb.GetServiceRequest{Service: name})
	return r.GetService(), err
}
