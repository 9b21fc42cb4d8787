package overview

import (
	"context"

	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// Page shows the cluster at a glance, with problems first.
var Page = ui.Content{Template: Templates.Named("overview"), Load: loadOverview, Refresh: ui.RefreshSlow}

// overviewRows is the number of rows that the overview shows from each list.
const overviewRows = 8

type overview struct {
	Counts   []count
	Services []service.Row
	Nodes    []node.Row
	Events   []observe.EventRow
}

// count holds the number of objects of one kind, and how many of them are healthy.
type count struct {
	Label       string
	Well, Total int
}

func (c *count) add(well bool) {
	c.Total++
	if well {
		c.Well++
	}
}

func loadOverview(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	allServices, err := service.Rows(ctx, r)
	if err != nil {
		return nil, err
	}
	allNodes := node.Rows(s)
	o := overview{Counts: counts(allServices, allNodes), Services: ui.First(overviewRows, allServices), Nodes: ui.First(overviewRows, allNodes)}
	if err := node.AddTasks(ctx, r, s, o.Nodes); err != nil {
		return nil, err
	}
	recent, err := observe.ReadEvents(ctx, r, &eventspb.WatchEventsRequest{Tail: overviewRows})
	o.Events = recent.Rows
	return o, err
}

func counts(allServices []service.Row, allNodes []node.Row) []count {
	services, tasks := count{Label: "Services healthy"}, count{Label: "Tasks running"}
	for _, row := range allServices {
		services.add(!row.Status.Troubled())
		// Surplus tasks of one service must not hide missing tasks of another.
		tasks.Well += int(min(row.View.GetRunning(), row.View.GetDesired()))
		tasks.Total += int(row.View.GetDesired())
	}
	ready, managers := count{Label: "Nodes ready"}, count{Label: "Managers reachable"}
	for _, row := range allNodes {
		ready.add(!row.Status.Troubled())
		if row.View.GetNode().GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
			managers.add(row.View.GetManager() == controlpb.NodeView_REACHABILITY_REACHABLE)
		}
	}
	return []count{services, tasks, ready, managers}
}
