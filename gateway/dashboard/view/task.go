package view

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
)

var (
	// Tasks lists the tasks of a service or a node, with ended tasks last.
	Tasks = Content{template: "tasks", load: loadTasks, Refresh: refreshSlow}
	// Containers shows the containers of a task.
	Containers = Content{template: "containers", load: loadPod, Refresh: refreshFast}
	// Shell is a terminal for a task.
	Shell = Content{template: "shell", load: loadPod}
)

type taskRow struct {
	ID, Name, Image, Error string
	Node                   link
	Status                 status
	Since                  *timestamppb.Timestamp
}

func (t taskRow) texts() []string {
	return []string{t.ID, t.Name, t.Image, t.Error, t.Node.Text, t.Status.Text}
}

func (s *Subject) taskRow(t *clusterpb.Task) taskRow {
	return taskRow{
		ID: t.GetId(), Name: pod.ShortName(t), Image: human.Image(pod.Image(t.GetSpec(), t.GetImages()), false), Error: human.TaskError(t),
		Node: s.nodeLink(t.GetNodeId()), Status: taskStatus(t, s.nodes[t.GetNodeId()].GetNode()), Since: t.GetStatus().GetAppliedAt(),
	}
}

func loadTasks(_ context.Context, r *Request, s *Subject) (any, error) {
	var current, ended []taskRow
	for _, t := range slices.SortedFunc(slices.Values(s.tasks), human.CompareTasks) {
		if lifecycle.Ended(t.GetStatus().GetState()) {
			ended = append(ended, s.taskRow(t))
		} else {
			current = append(current, s.taskRow(t))
		}
	}
	return search(r, append(current, ended...)), nil
}

func loadPod(_ context.Context, _ *Request, s *Subject) (any, error) {
	return docker.PodOf(s.tasks[0]), nil
}

// Task finds a task.
func Task(ctx context.Context, r *Request) (*Subject, error) {
	s := &Subject{
		Section: "Services", Title: r.Name, Path: "/tasks/" + url.PathEscape(r.Name), kind: whypb.Kind_KIND_TASK,
		Tabs: []string{"Containers", "Logs", "Stats", "Events", "Why", "Shell"},
	}
	found, err := controlpb.NewTaskServiceClient(r.Conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: r.Name})
	if err != nil {
		return s, err
	}
	if err := s.loadNodes(ctx, r); err != nil {
		return s, err
	}
	t := found.GetTask()
	row := s.taskRow(t)
	s.Title, s.Status = row.Name, row.Status
	s.tasks, s.taskIDs, s.EventFilters = []*clusterpb.Task{t}, []string{t.GetId()}, []string{"task=" + t.GetId()}
	s.Facts = []fact{
		{"Service", serviceLink(t.GetServiceName())},
		{"Node", row.Node},
		plain("Image", row.Image), plain("State", human.TaskState(t, time.Now())),
		plain("Addresses", strings.Join(network.Addresses(t.GetAttachments()), ", ")), plain("ID", row.ID), plain("Error", row.Error),
	}
	return s, nil
}
