package service

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/convert/text"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// List lists the services.
var List = ui.Content{Template: Templates.Named("services"), Load: loadServices, Refresh: ui.RefreshSlow}

// maxServiceFilter is the maximum number of services in a filter. With more services, the request lists all tasks.
const maxServiceFilter = 200

// notStopped are the desired states of the tasks that should run now or later.
var notStopped = []clusterpb.TaskState{lifecycle.Pending, lifecycle.Ready, lifecycle.Running}

// Row is a service in a list.
type Row struct {
	Name, Mode, Replicas, Ports string
	Stack                       ui.Link
	Status                      ui.Status
	Updated                     *timestamppb.Timestamp

	View *controlpb.ServiceView

	crash Crash
	// failed is the newest task that has failed, if any.
	failed *clusterpb.Task
	// givenUp is set if the failed task has the current spec, belongs to the current run, and is not restarted.
	givenUp bool
}

// Image returns the image of the service. It parses the reference, which is too slow to do for every row of a list.
func (s Row) Image() string {
	svc := s.View.GetService()
	return human.Image(pod.Image(svc.GetSpec().GetTask(), svc.GetImages()), false)
}

// Texts returns the texts that a search matches.
func (s Row) Texts() []string {
	return []string{s.Name, s.Mode, s.Image(), s.Ports, s.Stack.Text, s.Status.Text}
}

// RowOf returns the row of a service. It needs the service's tasks to detect a crash loop.
func RowOf(v *controlpb.ServiceView, tasks ...*clusterpb.Task) Row {
	svc := v.GetService()
	row := Row{
		Name: svc.GetSpec().GetName(), Mode: spec.Mode(svc.GetSpec()), Replicas: text.Replicas(v), Ports: text.Ports(svc.GetPorts()),
		Stack: ui.LinkTo("stacks", stack.Of(svc.GetSpec())), Updated: svc.GetUpdatedAt(), View: v,
	}
	now := time.Now()
	crashes := findCrashes(tasks, now)
	for _, t := range tasks {
		if c := crashes[t.GetId()]; c.Count > row.crash.Count {
			row.crash = c
		}
		if failed := probation.Failure(t, now); failed != nil && (row.failed == nil || lifecycle.NewestFirst(t, row.failed) < 0) {
			row.failed = failed
		}
	}
	if t := row.failed; t != nil && t.GetSpecVersion() == svc.GetSpecVersion() && t.GetRun() == job.Current(svc.GetJob()).GetNumber() {
		row.givenUp = !slices.ContainsFunc(tasks, func(next *clusterpb.Task) bool {
			return next.GetSlot() == t.GetSlot() && lifecycle.NewestFirst(next, t) < 0
		})
	}
	if row.Status = row.crash.serviceStatus(v); row.crash.Count == 0 && isShort(v) {
		row.Status = shortfallStatus(v, tasks, now)
	}
	return row
}

// Rows returns all services. Services that need attention come first.
func Rows(ctx context.Context, r *ui.Request) ([]Row, error) {
	return RowsWith(ctx, r, func() ([]*clusterpb.Task, error) {
		return client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), &controlpb.ListTasksRequest{Desired: notStopped})
	})
}

// RowsWith is like [Rows] for a page that lists tasks anyway. listTasks must return at least the tasks that should run
// now or later. RowsWith does not modify those tasks.
func RowsWith(ctx context.Context, r *ui.Request, listTasks func() ([]*clusterpb.Task, error)) ([]Row, error) {
	var tasks []*clusterpb.Task
	var tasksErr error
	var wg ui.Group
	wg.Go(func() { tasks, tasksErr = listTasks() })
	all, err := listServices(ctx, r)
	wg.Wait()
	if err := cmp.Or(err, tasksErr); err != nil {
		return nil, err
	}
	current := slices.DeleteFunc(slices.Clone(tasks), func(t *clusterpb.Task) bool { return !slices.Contains(notStopped, t.GetDesired()) })
	return sortedRows(ctx, r, all, current)
}

// listServices lists all services. Each includes one previous spec, which is needed to compute the service's status.
func listServices(ctx context.Context, r *ui.Request) ([]*controlpb.ServiceView, error) {
	return page.Collect(client.EachService(ctx, r.Services(), &controlpb.ListServicesRequest{ShortHistory: true}))
}

// RowsOf returns the rows of some services. Services that need attention come first.
func RowsOf(ctx context.Context, r *ui.Request, views []*controlpb.ServiceView) ([]Row, error) {
	var serviceIDs []string
	for _, v := range views {
		serviceIDs = append(serviceIDs, v.GetService().GetId())
	}
	current, err := tasksOf(ctx, r, serviceIDs, notStopped...)
	if err != nil {
		return nil, err
	}
	return sortedRows(ctx, r, views, current)
}

// sortedRows returns the rows of services, given their current tasks. The task history is several times larger, so it is
// fetched only for the services that have failed recently.
func sortedRows(ctx context.Context, r *ui.Request, views []*controlpb.ServiceView, current []*clusterpb.Task) (rows []Row, err error) {
	failed, byService := restarted(current), groupByService(current)
	for _, v := range views {
		// Also fetch the history of a service that was rolled back or is missing tasks. A task that has ended and is
		// not restarted appears only in the task history.
		if svc := v.GetService(); updateFailed(svc) || isShort(v) && len(byService[svc.GetId()]) < int(v.GetDesired()) {
			failed = append(failed, svc.GetId())
		}
	}
	withHistory, err := tasksOf(ctx, r, failed)
	if err != nil {
		return nil, err
	}
	maps.Copy(byService, groupByService(withHistory))
	for _, v := range views {
		rows = append(rows, RowOf(v, byService[v.GetService().GetId()]...))
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), cmp.Compare(b.crash.Count, a.crash.Count), ui.CompareNames(a.Name, b.Name))
	})
	return rows, nil
}

func groupByService(tasks []*clusterpb.Task) map[string][]*clusterpb.Task {
	byService := make(map[string][]*clusterpb.Task)
	for _, t := range tasks {
		byService[t.GetServiceId()] = append(byService[t.GetServiceId()], t)
	}
	return byService
}

// restarted returns the service IDs of the tasks that may be in a crash loop.
func restarted(tasks []*clusterpb.Task) (serviceIDs []string) {
	now := time.Now()
	for _, t := range tasks {
		if probation.Applies(t, now) || t.GetAttempt() > 0 && t.GetDesired() <= lifecycle.Running && lifecycle.IsFailure(t.GetStatus().GetState()) {
			serviceIDs = append(serviceIDs, t.GetServiceId())
		}
	}
	return serviceIDs
}

// tasksOf returns at least the tasks of some services, optionally limited to some desired states.
func tasksOf(ctx context.Context, r *ui.Request, serviceIDs []string, desired ...clusterpb.TaskState) ([]*clusterpb.Task, error) {
	request := &controlpb.ListTasksRequest{Desired: desired}
	switch serviceIDs = slices.Compact(slices.Sorted(slices.Values(serviceIDs))); {
	case len(serviceIDs) == 0:
		return nil, nil
	case len(serviceIDs) <= maxServiceFilter:
		request.ServiceIds = serviceIDs
	}
	return client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), request)
}

func loadServices(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	rows, err := Rows(ctx, r)
	if err != nil {
		return nil, err
	}
	return ui.Search(r, rows), nil
}
