package overview

import (
	"context"
	"slices"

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

// NewPage returns the page that shows the cluster at a glance, with problems first.
func NewPage() ui.Content {
	health := new(admin.Monitor)
	return ui.Content{
		Template: Templates.Named("overview"), Refresh: ui.RefreshSlow,
		Load: func(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
			return loadOverview(ctx, r, s, health)
		},
	}
}

// overviewRows is the number of rows that the overview shows from each list.
const overviewRows = 8

type overview struct {
	Counts []count
	// Failing holds the first few of the FailingCount services that need attention. Services holds the first few of the
	// other services.
	Failing, Services []service.Row
	FailingCount      int
	Problems          []service.Problem
	Stacks            []stack.Row
	Health            []admin.Finding
	Warnings          node.Warnings
	Total             node.Total
	Nodes             []node.Row
	Events            []observe.EventRow
	// NodesTroubled is set if a node has a problem, whether Health or Warnings shows it.
	NodesTroubled bool
	// The page is shown even if these parts have failed to load.
	StacksErr, EventsErr error
	// EventsPending is set if the search for events was too slow for the first paint.
	EventsPending bool
}

// count holds the number of objects of one kind, and how many of them are healthy.
type count struct {
	Label          string
	Healthy, Total int
}

func (c *count) add(healthy bool) {
	c.Total++
	if healthy {
		c.Healthy++
	}
}

func loadOverview(ctx context.Context, r *ui.Request, s *ui.Subject, health *admin.Monitor) (any, error) {
	allNodes := node.Rows(s)
	o := &overview{NodesTroubled: len(node.WarningsOf(allNodes).Rows) > 0, Nodes: ui.First(overviewRows, allNodes)}
	var tasks []*clusterpb.Task
	var tasksErr error
	var listing ui.Group
	listing.Go(func() {
		// The filter omits most of the task history, and with it the tasks that are stopping.
		tasks, tasksErr = client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), &controlpb.ListTasksRequest{
			Desired: []clusterpb.TaskState{lifecycle.Pending, lifecycle.Ready, lifecycle.Running, lifecycle.Complete},
		})
	})
	listTasks := func() ([]*clusterpb.Task, error) {
		listing.Wait()
		return tasks, tasksErr
	}
	defer func() { o.Warnings = node.WarningsExcept(allNodes, o.showsError) }() // after all parts have loaded
	var parts ui.Group
	defer parts.Wait()
	parts.Go(func() {
		_ = node.AddLoad(ctx, r, allNodes, listTasks) // RowsWith returns the same error
		o.Total = node.TotalOf(r, allNodes)
		node.AddChips(ctx, r, o.Nodes)
	})
	parts.Go(func() { o.Health = health.Findings(ctx, r) })
	parts.Go(func() { o.addEvents(ctx, r, s) })
	allServices, err := service.RowsWith(ctx, r, listTasks)
	if err != nil {
		return nil, err
	}
	parts.Go(func() {
		allStacks, err := stack.Rows(ctx, r, allServices)
		o.Stacks, o.StacksErr = ui.First(overviewRows, allStacks), err
	})
	for _, row := range allServices {
		if row.Status.Troubled() {
			o.FailingCount++ // failing services are sorted first, so the count also splits the list below
		}
	}
	o.Counts, o.Problems = counts(allServices, s.Nodes), service.Problems(ctx, r, allServices)
	o.Failing, o.Services = ui.First(overviewRows, allServices[:o.FailingCount]), ui.First(overviewRows, allServices[o.FailingCount:])
	return o, nil
}

func (o *overview) showsError(nodeID, code string) bool {
	return slices.ContainsFunc(o.Health, func(f admin.Finding) bool { return f.NodeID == nodeID && f.Code == code && f.Severity.Tone == ui.Bad })
}

func (o *overview) addEvents(ctx context.Context, r *ui.Request, s *ui.Subject) {
	ctx, cancel := r.UntilFirstPaint(ctx)
	defer cancel()
	recent, err := observe.NotableEvents(ctx, r, s, &eventspb.WatchEventsRequest{Tail: overviewRows})
	o.Events, o.EventsErr, o.EventsPending = recent.Rows, err, !r.Live && errdefs.IsDeadlineExceeded(err)
}

func counts(allServices []service.Row, nodes map[string]*controlpb.NodeView) []count {
	services, tasks := count{Label: "Services healthy"}, count{Label: "Tasks running"}
	for _, row := range allServices {
		services.add(!row.Status.Troubled())
		// Cap the count, so that surplus tasks of one service do not hide missing tasks of another.
		tasks.Healthy += int(min(row.View.GetRunning(), row.View.GetDesired()))
		tasks.Total += int(row.View.GetDesired())
	}
	ready, managers := count{Label: "Nodes ready"}, count{Label: "Managers reachable"}
	for _, v := range nodes {
		ready.add(lifecycle.Well(v.GetNode()))
		if v.GetNode().GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
			managers.add(v.GetManager() == controlpb.NodeView_REACHABILITY_REACHABLE)
		}
	}
	return []count{services, tasks, ready, managers}
}
