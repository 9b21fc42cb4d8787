package stack

import (
	"cmp"
	"context"
	"slices"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// servicesPage is the first tab of a stack: its problems, rollouts, services and resources.
var servicesPage = ui.Content{Template: Templates.Named("stack"), Load: loadServices, Refresh: ui.RefreshSlow}

type services struct {
	ui.List[service.Row]
	Namespace bool
	Problems  []service.Problem
	// Revision is the current revision, or nil. CanUndo is set if there is an earlier one.
	Revision *revision
	CanUndo  bool
	// Total covers all services that are not jobs. Rollouts holds the first few of the unfinished rollouts.
	Total     progress
	Rollouts  []progress
	Resources resources
}

// progress counts the running tasks that are up to date.
type progress struct {
	service.Row
	Done, Desired uint32
	Message       string
}

func loadServices(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	rows, record := serviceRows(r, s), recordOf(s.Stack)
	data := services{
		Namespace: isNamespace(record, s.Stack.GetServices()), Problems: service.Problems(ctx, r, rows),
		CanUndo: len(record.GetRevisions()) > 1, Resources: listResources(ctx, r, s),
	}
	if history := revisions(s, authors(ctx, r, observe.SearchStart(ctx, r), s.EventFilters...)); len(history) > 0 {
		data.Revision = &history[0]
	}
	tasks := tasksByService(s)
	for _, row := range rows {
		svc := row.View.GetService()
		if spec.IsJob(svc.GetSpec()) {
			continue
		}
		p := progress{Row: row, Done: row.View.GetRunning(), Desired: row.View.GetDesired()}
		if u := svc.GetUpdate(); !rollout.IsOver(u.GetState()) {
			p.Done, p.Message = min(upToDate(svc, tasks[svc.GetId()]), p.Desired), cmp.Or(u.GetBlocked(), u.GetMessage())
			data.Rollouts = append(data.Rollouts, p)
		}
		data.Total.Done += min(p.Done, p.Desired)
		data.Total.Desired += p.Desired
	}
	data.Rollouts, data.Resources.Rows = ui.First(maxPreview, data.Rollouts), ui.First(maxPreview, data.Resources.Rows)
	data.List = ui.Search(r, rows)
	return data, nil
}

func upToDate(svc *clusterpb.Service, tasks []*clusterpb.Task) uint32 {
	return uint32(len(slices.DeleteFunc(tasks, func(t *clusterpb.Task) bool {
		return t.GetSpecVersion() != svc.GetSpecVersion() || !lifecycle.Wanted(t) || t.GetStatus().GetState() != lifecycle.Running
	})))
}
