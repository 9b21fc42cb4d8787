package stats

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// query is a command's stats request to the nodes.
type query struct {
	conn grpc.ClientConnInterface
	// nodes lists the cluster's nodes, or only this node if local is set.
	nodes []*clusterpb.Node
	local bool
	// A task is selected if it matches any of these lists, or if all three are empty.
	nodeIDs, serviceIDs, taskIDs []string
	// taskHosts are the IDs of the nodes that have the tasks in taskIDs. serviceHosts are the IDs of
	// the nodes that run tasks of serviceIDs.
	taskHosts, serviceHosts []string
	// These are passed on in each ListStatsRequest.
	ended        bool
	window, step time.Duration
}

// result holds the nodes' responses.
type result struct {
	tasks    []*statspb.TaskStats // ordered by name
	queried  int
	warnings []error // one for each node that did not respond
}

func (q *query) listNodes(ctx context.Context) error {
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(q.conn))
	if err != nil {
		return err
	}
	q.nodes = nil
	for _, v := range views {
		q.nodes = append(q.nodes, v.GetNode())
	}
	return nil
}

// locateServices finds the nodes where the services run, so that the query waits for no other node.
func (q *query) locateServices(ctx context.Context) error {
	if len(q.serviceIDs) == 0 {
		return nil
	}
	tasks, err := client.ListTasks(ctx, controlpb.NewTaskServiceClient(q.conn), &controlpb.ListTasksRequest{ServiceIds: q.serviceIDs})
	if err != nil {
		return err
	}
	q.serviceHosts = nil
	for _, t := range tasks {
		if !lifecycle.Ended(t.GetStatus().GetState()) {
			q.serviceHosts = append(q.serviceHosts, t.GetNodeId())
		}
	}
	return nil
}

// mayHaveTasks reports whether a node may have selected tasks. Such a node must be queried even if the user did not
// name it. If the query includes a service's exited tasks, every node is queried, because a node retains exited tasks
// even after the managers have deleted them.
func (q *query) mayHaveTasks(nodeID string) bool {
	return len(q.nodeIDs)+len(q.serviceIDs)+len(q.taskIDs) == 0 || q.ended && len(q.serviceIDs) > 0 ||
		slices.Contains(q.serviceHosts, nodeID) || slices.Contains(q.taskHosts, nodeID)
}

// refreshNodes picks up added and removed nodes and tasks. While there is no leader, a stream
// continues with its current lists.
func (q *query) refreshNodes(ctx context.Context) {
	if q.local {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, _ = q.listNodes(ctx), q.locateServices(ctx)
}

// first runs a command's initial query, using the collect method. A rate needs two samples. If a running task has
// fewer, first waits a second and queries again. It fails if no node responds.
func (q *query) first(ctx context.Context) (result, error) {
	if err := q.locateServices(ctx); err != nil {
		return result{}, err
	}
	a := q.collect(ctx)
	if slices.ContainsFunc(a.tasks, func(t *statspb.TaskStats) bool { return !t.GetEnded() && len(t.GetSamples()) < 2 }) {
		if !wait.Sleep(ctx, time.Second) {
			return a, ctx.Err()
		}
		a = q.collect(ctx)
	}
	if ctx.Err() == nil && len(a.warnings) == a.queried {
		return a, errors.Join(a.warnings...)
	}
	return a, ctx.Err()
}

func (q *query) collect(ctx context.Context) (a result) {
	var allTasks, someTasks []*clusterpb.Node
	for _, n := range q.nodes {
		if slices.Contains(q.nodeIDs, n.GetId()) {
			allTasks = append(allTasks, n)
		} else if q.mayHaveTasks(n.GetId()) {
			someTasks = append(someTasks, n)
		}
	}
	gather := func(nodes []*clusterpb.Node, serviceIDs, taskIDs []string) {
		tasks, warnings := usage.Gather(ctx, statspb.NewStatsServiceClient(q.conn), nodes, &statspb.ListStatsRequest{
			ServiceIds: serviceIDs, TaskIds: taskIDs, Ended: q.ended, Window: durationpb.New(q.window), Step: durationpb.New(q.step),
		})
		a.tasks, a.queried, a.warnings = append(a.tasks, tasks...), a.queried+len(nodes), append(a.warnings, warnings...)
	}
	gather(allTasks, nil, nil)
	gather(someTasks, q.serviceIDs, q.taskIDs)
	slices.SortStableFunc(a.tasks, usage.Compare)
	return a
}
