package view

import (
	"context"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// Overview shows the cluster at a glance, with problems first.
var Overview = Content{template: "overview", load: loadOverview, Refresh: refreshSlow}

// overviewRows is the number of rows that the overview shows from each list.
const overviewRows = 8

type overview struct {
	Counts   []count
	Services []serviceRow
	Nodes    []nodeRow
	Events   []eventRow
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

func loadOverview(ctx context.Context, r *Request, s *Subject) (any, error) {
	allServices, err := serviceRows(ctx, r)
	if err != nil {
		return nil, err
	}
	allNodes := nodeRows(s)
	o := overview{Counts: counts(allServices, allNodes), Services: first(overviewRows, allServices), Nodes: first(overviewRows, allNodes)}
	if err := addTasks(ctx, r, s, o.Nodes); err != nil {
		return nil, err
	}
	recent, err := readEvents(ctx, r, &eventspb.WatchEventsRequest{Tail: overviewRows})
	o.Events = recent.Rows
	return o, err
}

func counts(allServices []serviceRow, allNodes []nodeRow) []count {
	services, tasks := count{Label: "Services healthy"}, count{Label: "Tasks running"}
	for _, row := range allServices {
		services.add(!row.Status.Troubled())
		// Surplus tasks of one service must not hide missing tasks of another.
		tasks.Well += int(min(row.view.GetRunning(), row.view.GetDesired()))
		tasks.Total += int(row.view.GetDesired())
	}
	ready, managers := count{Label: "Nodes ready"}, count{Label: "Managers reachable"}
	for _, row := range allNodes {
		ready.add(!row.Status.Troubled())
		if row.view.GetNode().GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
			managers.add(row.view.GetManager() == controlpb.NodeView_REACHABILITY_REACHABLE)
		}
	}
	return []count{services, tasks, ready, managers}
}
