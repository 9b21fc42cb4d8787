package stack

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

func stacks(r *ui.Request) controlpb.StackServiceClient {
	return controlpb.NewStackServiceClient(r.Conn)
}

func pathOf(name string) string { return "/stacks/" + url.PathEscape(name) }

func find(ctx context.Context, r *ui.Request) (s *ui.Subject, err error) {
	s = &ui.Subject{
		Section: "Stacks", Title: r.Name, Path: pathOf(r.Name), Object: access.Stack(r.Name), EventFilters: []string{"stack=" + r.Name},
	}
	if s.Stack, err = stacks(r).GetStack(ctx, &controlpb.GetStackRequest{Stack: r.Name}); err != nil {
		return s, err
	}
	request := &controlpb.ListTasksRequest{ServiceLabels: []string{stack.Label + "=" + r.Name}}
	if s.Tasks, err = client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), request); err != nil {
		return s, err
	}
	for _, v := range s.Stack.GetServices() {
		s.ServiceIDs = append(s.ServiceIDs, v.GetService().GetId())
	}
	row := rowOf(s.Stack.GetStack(), r.Findings(), serviceRows(r, s))
	s.Status, s.Health, s.Actions = row.Status, row.Health, restartAction(s)
	s.Tabs = []string{"Services", "Resources", "Logs", "Stats", "Timeline", "Events"}
	if !row.Namespace {
		s.Tabs = append(s.Tabs, "History", "Edit", "Remove")
	}
	s.Facts = []ui.Fact{
		ui.Plain("Type", row.Type()), ui.Plain("Services", fmt.Sprint(row.Services)), ui.Plain("Replicas", row.Replicas),
		{Name: "Revision", Value: ui.Link{Text: row.Revision, Path: s.Path + "/history"}},
		ui.Plain("Updated", ui.Ago(row.Updated)),
	}
	return s, s.LoadNodes(ctx, r)
}

// findCompose finds a stack that is not a Kubernetes namespace.
func findCompose(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s, err := find(ctx, r)
	if err != nil {
		return s, err
	}
	return s, checkCompose(s.Stack)
}

func checkCompose(found *controlpb.GetStackResponse) error {
	if !isNamespace(recordOf(found), found.GetServices()) {
		return nil
	}
	return fmt.Errorf(`stack %[1]s is a Kubernetes namespace: use "kubectl -n %[1]s" with apply, rollout history, rollout undo or delete: %[2]w`,
		recordOf(found).GetId(), errdefs.ErrFailedPrecondition)
}

func recordOf(found *controlpb.GetStackResponse) *clusterpb.Stack { return found.GetStack().GetStack() }

// isNamespace reports whether a stack is a Kubernetes namespace. The API has no field for that, so the function checks
// a service's owner label. A stack that has no services and no revisions must be a namespace, unless it is being
// removed.
func isNamespace(record *clusterpb.Stack, services []*controlpb.ServiceView) bool {
	if len(services) == 0 {
		return len(record.GetRevisions()) == 0 && !record.GetRemoving()
	}
	return kubename.Owner(services[0].GetService().GetSpec().GetLabels()) != ""
}

// serviceRows returns the stack's services, problems first.
func serviceRows(r *ui.Request, s *ui.Subject) (rows []service.Row) {
	tasks := tasksByService(s)
	for _, v := range s.Stack.GetServices() {
		rows = append(rows, service.RowOf(v, r.Findings(), tasks[v.GetService().GetId()]...))
	}
	slices.SortStableFunc(rows, func(a, b service.Row) int { return cmp.Compare(a.Status.Tone, b.Status.Tone) })
	return rows
}

func tasksByService(s *ui.Subject) map[string][]*clusterpb.Task {
	tasks := make(map[string][]*clusterpb.Task)
	for _, t := range s.Tasks {
		tasks[t.GetServiceId()] = append(tasks[t.GetServiceId()], t)
	}
	return tasks
}

func restartAction(s *ui.Subject) []ui.Action {
	var names []string
	for _, v := range s.Stack.GetServices() {
		if !spec.IsJob(v.GetService().GetSpec()) {
			names = append(names, v.GetService().GetSpec().GetName())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []ui.Action{{Label: "Restart", Path: s.Path + "/restart", Confirm: fmt.Sprintf(
		"Restart stack %s?\nThis replaces the tasks of %s. Each service follows its update policy. Jobs do not run again.", s.Title, stackplan.List(names),
	)}}
}

func restart(ctx context.Context, r *ui.Request, _ url.Values) (string, error) {
	response, err := stacks(r).RestartStack(ctx, &controlpb.RestartStackRequest{Stack: r.Name})
	r.Warnings = compose.Warnings(response.GetWarnings(), response.GetWarningDetails(), nil)
	return pathOf(r.Name), err
}

// count formats a number of things, as in "1 service" or "2 services".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
