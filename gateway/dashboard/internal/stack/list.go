package stack

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

var listPage = ui.Content{Template: Templates.Named("stacks"), Load: loadList, Refresh: ui.RefreshSlow}

// Row is a stack in the template "stack-table".
type Row struct {
	Name, Path string
	// Health covers the stack's services, routes and volumes. Troubled names the services that need attention.
	Health   ui.Health
	Status   ui.Status
	Troubled []string
	// Namespace is set for a Kubernetes namespace.
	Namespace bool
	Services  uint32
	// Revision is empty if muster has not deployed the stack. Author is empty if the revision's event has expired.
	Replicas, Revision, Author string
	Updated                    *timestamppb.Timestamp
}

// Type names the format in which the stack is declared.
func (s Row) Type() string {
	if s.Namespace {
		return "Kubernetes namespace"
	}
	return "Compose"
}

// Texts returns the texts that a search matches.
func (s Row) Texts() []string {
	return append([]string{s.Name, s.Status.Text, s.Type(), s.Author}, s.Troubled...)
}

// rowOf returns the row of a stack. Its services must be sorted by severity.
func rowOf(v *controlpb.StackView, findings ui.Findings, services []service.Row) Row {
	record := v.GetStack()
	row := Row{
		Name: record.GetId(), Path: pathOf(record.GetId()), Status: ui.Status{Text: "no services", Tone: ui.Idle},
		Services: v.GetServices(), Replicas: fmt.Sprintf("%d/%d", v.GetRunning(), v.GetDesired()), Updated: record.GetUpdatedAt(),
		Health: findings.OfStack(record.GetId()),
	}
	var views []*controlpb.ServiceView
	for _, svc := range services {
		row.Health = row.Health.With(svc.Health)
		if views = append(views, svc.View); svc.Status.Troubled() {
			row.Troubled = append(row.Troubled, svc.Name)
		}
	}
	row.Namespace = isNamespace(record, views)
	if present := stack.Present(record); present != nil {
		row.Revision = fmt.Sprint(present.GetNumber())
	}
	if len(services) > 0 {
		row.Status = services[0].Status
	} else if record.GetRemoving() {
		row.Status = ui.Status{Text: "removing", Tone: ui.Busy}
	}
	if row.Health.Tone() < row.Status.Tone { // the finding of a route or a volume
		row.Status = row.Health.Rate(row.Status)
	}
	return row
}

// Rows returns all stacks, problems first. services is the result of [service.Rows].
func Rows(ctx context.Context, r *ui.Request, services []service.Row) (rows []Row, err error) {
	all, err := client.ListStacks(ctx, stacks(r))
	if len(all) == 0 {
		return nil, err
	}
	members := make(map[string][]service.Row)
	for _, svc := range services {
		members[svc.Stack.Text] = append(members[svc.Stack.Text], svc)
	}
	by := authors(ctx, r, observe.SearchStart(ctx, r))
	for _, v := range all {
		row := rowOf(v, r.Findings(), members[v.GetStack().GetId()])
		row.Author = by[revisionKey{row.Name, row.Revision}]
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(a.Status.Tone, b.Status.Tone) })
	return rows, err
}

// maxPreview is the maximum number of rows that a page shows for a secondary list.
const maxPreview = 10

type list struct {
	ui.List[Row]
	// Loose holds the first few of the LooseTotal services that belong to no stack.
	Loose      []service.Row
	LooseTotal int
}

func loadList(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	services, err := service.Rows(ctx, r)
	if err != nil {
		return nil, err
	}
	rows, err := Rows(ctx, r, services)
	if err != nil {
		return nil, err
	}
	loose := slices.DeleteFunc(services, func(svc service.Row) bool { return svc.Stack.Text != "" })
	return list{List: ui.Search(r, rows), Loose: ui.First(maxPreview, loose), LooseTotal: len(loose)}, nil
}
