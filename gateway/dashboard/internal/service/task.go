package service

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
)

var (
	// Tasks lists the tasks of a service or a node, with ended tasks last.
	Tasks = ui.Content{Template: Templates.Named("tasks"), Load: loadTasks, Refresh: ui.RefreshSlow}
	// Containers shows the containers of a task.
	Containers = ui.Content{Template: Templates.Named("containers"), Load: loadPod, Refresh: ui.RefreshFast}
	// Shell is a terminal for a task.
	Shell = ui.Content{Template: Templates.Named("shell"), Load: loadPod}
)

type TaskRow struct {
	ID, Name, Image, Error string
	Node                   ui.Link
	Status                 ui.Status
	Since                  *timestamppb.Timestamp
}

func (t TaskRow) Texts() []string {
	return []string{t.ID, t.Name, t.Image, t.Error, t.Node.Text, t.Status.Text}
}

func taskRowOf(s *ui.Subject, t *clusterpb.Task) TaskRow {
	return TaskRow{
		ID: t.GetId(), Name: pod.ShortName(t), Image: human.Image(pod.Image(t.GetSpec(), t.GetImages()), false), Error: human.TaskError(t),
		Node: s.NodeLink(t.GetNodeId()), Status: ui.TaskStatus(t, s.Nodes[t.GetNodeId()].GetNode()), Since: t.GetStatus().GetAppliedAt(),
	}
}

func loadTasks(_ context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	var current, ended []TaskRow
	for _, t := range slices.SortedFunc(slices.Values(s.Tasks), human.CompareTasks) {
		if lifecycle.Ended(t.GetStatus().GetState()) {
			ended = append(ended, taskRowOf(s, t))
		} else {
			current = append(current, taskRowOf(s, t))
		}
	}
	return ui.Search(r, append(current, ended...)), nil
}

func loadPod(_ context.Context, _ *ui.Request, s *ui.Subject) (any, error) {
	return docker.PodOf(s.Tasks[0]), nil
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
	row := taskRowOf(s, t)
	s.Title, s.Status = row.Name, row.Status
	s.Tasks, s.TaskIDs, s.EventFilters = []*clusterpb.Task{t}, []string{t.GetId()}, []string{"task=" + t.GetId()}
	s.Facts = []ui.Fact{
		{"Service", ui.ServiceLink(t.GetServiceName())},
		{"Node", row.Node},
		ui.Plain("Image", row.Image), ui.Plain("State", human.TaskState(t, time.Now())),
		ui.Plain("Addresses", strings.Join(network.Addresses(t.GetAttachments()), ", ")), ui.Plain("ID", row.ID), ui.Plain("Error", row.Error),
	}
	return s, nil
}
