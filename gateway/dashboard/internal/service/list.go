package service

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/convert/text"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// List lists the services.
var List = ui.Content{Template: Templates.Named("services"), Load: loadServices, Refresh: ui.RefreshSlow}

// maxServiceFilter is the maximum number of services in a filter. With more services, the request lists all tasks.
const maxServiceFilter = 200

// Row is a service in a list.
type Row struct {
	Name, Mode, Replicas, Ports string
	Stack                       ui.Link
	Status                      ui.Status
	Updated                     *timestamppb.Timestamp

	View   *controlpb.ServiceView
	Health ui.Health

	tasks []*clusterpb.Task
}

// Image returns the image of the service. It parses the reference, which is too slow to do for every row of a list.
func (s Row) Image() string {
	svc := s.View.GetService()
	return human.Image(pod.Image(svc.GetSpec().GetTask(), svc.GetImages()), false)
}

// Texts returns the texts that a search matches.
func (s Row) Texts() []string {
	return append(s.Health.Texts(), s.Name, s.Mode, s.Image(), s.Ports, s.Stack.Text, s.Status.Text)
}

// IsHealthy reports whether a service has no finding, and is not still waiting for its first task.
func (s Row) IsHealthy() bool {
	return s.Health.Tone() == ui.Good && (s.Status.Tone >= ui.Good || s.View.GetRunning() > 0)
}

// RowOf returns the row of a service. It needs the service's tasks only if some do not run, or if it has a finding.
func RowOf(v *controlpb.ServiceView, findings ui.Findings, tasks ...*clusterpb.Task) Row {
	svc := v.GetService()
	health := findings.OfService(svc.GetId(), svc.GetSpec().GetName())
	return Row{
		Name: svc.GetSpec().GetName(), Mode: spec.Mode(svc.GetSpec()), Replicas: text.Replicas(v), Ports: text.Ports(svc.GetPorts()),
		Stack: ui.LinkTo("stacks", stack.Of(svc.GetSpec())), Status: statusOf(v, health, tasks), Updated: svc.GetUpdatedAt(),
		View: v, Health: health, tasks: tasks,
	}
}

// Rows returns all services. Services that need attention come first.
func Rows(ctx context.Context, r *ui.Request) ([]Row, error) {
	all, err := listServices(ctx, r)
	if err != nil {
		return nil, err
	}
	return rowsOf(ctx, r, all)
}

// listServices lists all services. It omits most of their histories.
func listServices(ctx context.Context, r *ui.Request) ([]*controlpb.ServiceView, error) {
	return page.Collect(client.EachService(ctx, r.Services(), &controlpb.ListServicesRequest{ShortHistory: true}))
}

// rowsOf returns the rows of some services. Services that need attention come first.
func rowsOf(ctx context.Context, r *ui.Request, views []*controlpb.ServiceView) (rows []Row, err error) {
	findings := r.Findings()
	var unusual []string
	for _, v := range views {
		if svc := v.GetService(); isShort(v) || findings.OfService(svc.GetId(), svc.GetSpec().GetName()).Tone() <= ui.Warn {
			unusual = append(unusual, svc.GetId())
		}
	}
	tasks, err := tasksOf(ctx, r, unusual)
	if err != nil {
		return nil, err
	}
	byService := groupByService(tasks)
	for _, v := range views {
		rows = append(rows, RowOf(v, findings, byService[v.GetService().GetId()]...))
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), ui.CompareNames(a.Name, b.Name))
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

// tasksOf returns at least the tasks of some services.
func tasksOf(ctx context.Context, r *ui.Request, serviceIDs []string) ([]*clusterpb.Task, error) {
	request := &controlpb.ListTasksRequest{}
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
