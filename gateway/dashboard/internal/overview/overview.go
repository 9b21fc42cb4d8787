package overview

import (
	"cmp"
	"context"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/admin"
	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/stack"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Page shows the cluster at a glance, with problems first.
var Page = ui.Content{Template: Templates.Named("overview"), Load: loadOverview, Refresh: ui.RefreshSlow}

// overviewRows is the number of rows that the overview shows from each list.
const overviewRows = 8

type overview struct {
	Counts       []count
	Health       ui.Health
	BackupAdvice string
	Problems     []service.Problem
	Services     []service.Row
	Stacks       []stack.Row
	Total        node.Total
	Nodes        []node.Row
	Events       []observe.EventRow
	// The page is shown even if these parts have failed to load.
	StacksErr, EventsErr error
	// EventsPending is set if the search for events was too slow for the first paint.
	EventsPending bool
}

func loadOverview(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	o := new(overview)
	var parts ui.Group
	defer parts.Wait()
	parts.Go(func() { o.addEvents(ctx, r, s) })
	parts.Go(func() { o.BackupAdvice = admin.LoadBackupAdvice(ctx, r) })
	var allServices []service.Row
	var servicesErr error
	var lists ui.Group
	lists.Go(func() {
		allServices, servicesErr = service.Rows(ctx, r)
		o.Services, o.Problems = ui.First(overviewRows, allServices), service.Problems(ctx, r, allServices)
	})
	allNodes := node.Rows(r, s)
	o.Health, o.Nodes = r.Findings().All(), ui.First(overviewRows, allNodes)
	tasksErr := node.AddLoad(ctx, r, allNodes, func() ([]*clusterpb.Task, error) {
		// The filter omits most of the task history, and with it the tasks that are stopping.
		return client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), &controlpb.ListTasksRequest{
			Desired: []clusterpb.TaskState{lifecycle.Pending, lifecycle.Ready, lifecycle.Running, lifecycle.Complete},
		})
	})
	lists.Wait()
	if err := cmp.Or(servicesErr, tasksErr); err != nil {
		return nil, err
	}
	o.Total, o.Counts = node.TotalOf(r, allNodes), counts(o.Health, allServices, allNodes)
	parts.Go(func() { node.AddChips(ctx, r, o.Nodes) }) // writes to the first rows of allNodes
	parts.Go(func() {
		allStacks, err := stack.Rows(ctx, r, allServices)
		o.Stacks, o.StacksErr = ui.First(overviewRows, allStacks), err
	})
	return o, nil
}

func (o *overview) addEvents(ctx context.Context, r *ui.Request, s *ui.Subject) {
	ctx, cancel := r.UntilFirstPaint(ctx)
	defer cancel()
	recent, err := observe.NotableEvents(ctx, r, s, &eventspb.WatchEventsRequest{Tail: overviewRows})
	o.Events, o.EventsErr, o.EventsPending = recent.Rows, err, !r.Live && errdefs.IsDeadlineExceeded(err)
}
