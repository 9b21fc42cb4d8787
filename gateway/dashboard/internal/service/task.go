package service

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	whypb "github.com/muster/muster/proto/why/v1"
)

var (
	// Tasks lists the tasks of a service or a node, with ended tasks last.
	Tasks = ui.Content{Template: Templates.Named("tasks"), Load: loadTasks, Refresh: ui.RefreshSlow}
	// Containers shows the containers of a task.
	Containers = ui.Content{Template: Templates.Named("containers"), Load: loadPod, Refresh: ui.RefreshFast}
	// Shell is a terminal for a task.
	Shell = ui.Content{Template: Templates.Named("shell"), Load: loadShell}
)

// TaskRow is a task in a list.
type TaskRow struct {
	ID, Name, Image, Error string
	Node                   ui.Link
	Status                 ui.Status
	Since                  *timestamppb.Timestamp
	// Revision is set if the subject is the task's service and the revision is still in its history. Outdated is set if
	// that service has a different spec now.
	Revision uint64
	Outdated bool
}

// Texts returns the texts that a search matches.
func (t TaskRow) Texts() []string {
	return []string{t.ID, t.Name, t.Image, t.Error, t.Node.Text, t.Status.Text}
}

func taskRowOf(s *ui.Subject, statuses TaskStatuses, t *clusterpb.Task) TaskRow {
	row := TaskRow{
		ID: t.GetId(), Name: pod.ShortName(t), Image: human.Image(pod.Image(t.GetSpec(), t.GetImages()), false), Error: human.TaskError(t),
		Node: s.NodeLink(t.GetNodeId()), Status: statuses.Of(t, s.Nodes[t.GetNodeId()].GetNode()), Since: t.GetStatus().GetAppliedAt(),
	}
	if s.Service != nil {
		row.Revision = revisionOf(s.Service, t)
		row.Outdated = row.Revision != rollout.Present(s.Service).GetNumber()
	}
	return row
}

func loadTasks(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	var current, ended []TaskRow
	statuses := LoadTaskStatuses(ctx, r, s.Tasks)
	for _, t := range slices.SortedFunc(slices.Values(s.Tasks), human.CompareTasks) {
		if lifecycle.Ended(t.GetStatus().GetState()) {
			ended = append(ended, taskRowOf(s, statuses, t))
		} else {
			current = append(current, taskRowOf(s, statuses, t))
		}
	}
	return ui.Search(r, append(current, ended...)), nil
}

func loadPod(_ context.Context, _ *ui.Request, s *ui.Subject) (any, error) {
	return docker.PodOf(s.Tasks[0]), nil
}

func loadShell(_ context.Context, _ *ui.Request, s *ui.Subject) (any, error) {
	p := docker.PodOf(s.Tasks[0])
	p.Containers = slices.DeleteFunc(p.Containers, func(c docker.ContainerState) bool { return c.State != "running" })
	return p, nil
}

// FindTask finds a task.
func FindTask(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{
		Section: "Services", Title: r.Name, Path: "/tasks/" + url.PathEscape(r.Name), Kind: whypb.Kind_KIND_TASK,
		Tabs: []string{"Containers", "Logs", "Stats", "Events", "Why", "Shell"},
	}
	found, err := controlpb.NewTaskServiceClient(r.Conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: r.Name})
	if err != nil {
		return s, err
	}
	if err := s.LoadNodes(ctx, r); err != nil {
		return s, err
	}
	t := found.GetTask()
	row := taskRowOf(s, LoadTaskStatuses(ctx, r, []*clusterpb.Task{t}), t)
	s.Title, s.Status = row.Name, row.Status
	s.Tasks, s.TaskIDs, s.EventFilters = []*clusterpb.Task{t}, []string{t.GetId()}, []string{"task=" + t.GetId()}
	s.Facts = []ui.Fact{
		{Name: "Service", Value: ui.ServiceLink(t.GetServiceName())},
		{Name: "Node", Value: row.Node},
		ui.Plain("Image", row.Image), ui.Plain("State", human.TaskState(t, time.Now())),
		ui.Plain("Addresses", strings.Join(network.Addresses(t.GetAttachments()), ", ")), ui.Plain("ID", row.ID), ui.Plain("Error", row.Error),
	}
	// A task can outlive its service. Its page then works without the service.
	owner, _ := r.Services().GetService(ctx, &controlpb.GetServiceRequest{Service: t.GetServiceId()})
	svc := owner.GetService()
	s.Object = access.ObjectOf("service", cmp.Or(svc.GetSpec(), &clusterpb.ServiceSpec{Name: t.GetServiceName()}))
	if number := revisionOf(svc, t); svc != nil && number > 0 {
		s.Facts = append(s.Facts, ui.Plain("Revision", fmt.Sprint(number)))
	}
	if rollout.CheckRestart(svc, t) == nil {
		s.Actions = []ui.Action{{Label: "Restart", Path: "/tasks/" + t.GetId() + "/restart", Confirm: "Replace " + row.Name + " with a new task?"}}
	}
	return s, nil
}
