package usage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	statspb "github.com/muster/muster/proto/stats/v1"
)

const (
	// nodeTimeout is the timeout for querying one node.
	nodeTimeout = 5 * time.Second
	// parallel is the number of nodes that are queried concurrently.
	parallel = 64
)

// Gather queries nodes concurrently through a manager and returns their tasks in node order. If a node is down,
// fails or takes more than 5 s, Gather omits the node and returns a warning about it.
func Gather(
	ctx context.Context, client statspb.StatsServiceClient, nodes []*clusterpb.Node, request *statspb.ListStatsRequest,
) (tasks []*statspb.TaskStats, warnings []error) {
	responses, errs := make([][]*statspb.TaskStats, len(nodes)), make([]error, len(nodes))
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, n := range nodes {
		g.Go(func() error {
			responses[i], errs[i] = queryNode(ctx, client, n, request)
			return nil
		})
	}
	_ = g.Wait() // the errors are in errs
	for i, n := range nodes {
		if errs[i] != nil {
			name := lifecycle.NodeName(n)
			warnings = append(warnings, fmt.Errorf("the tasks of node %s are omitted: %w", name, errs[i]))
		}
	}
	return slices.Concat(responses...), warnings
}

func queryNode(ctx context.Context, client statspb.StatsServiceClient, n *clusterpb.Node, request *statspb.ListStatsRequest) ([]*statspb.TaskStats, error) {
	if lifecycle.Down(n) {
		return nil, errdefs.ErrUnavailable.WithMessage("it is down")
	}
	ctx, cancel := context.WithTimeout(call.To(ctx, n.GetId()), nodeTimeout)
	defer cancel()
	tasks, err := List(ctx, client, request)
	if errdefs.IsDeadlineExceeded(err) {
		return nil, errdefs.ErrUnavailable.WithMessage("it did not respond in time")
	}
	// A node may report only its own tasks, and only those that were requested.
	tasks = slices.DeleteFunc(tasks, func(t *statspb.TaskStats) bool { return !Selects(request, t) })
	for _, t := range tasks {
		t.NodeId, t.NodeName = n.GetId(), cmp.Or(n.GetDescription().GetHostname(), t.GetNodeName())
		text.CleanMessage(t)
	}
	return tasks, err
}
