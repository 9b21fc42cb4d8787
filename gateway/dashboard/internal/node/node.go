package node

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
)

// List lists the nodes and their tasks.
var List = ui.Content{Template: Templates.Named("nodes"), Load: loadNodes, Refresh: ui.RefreshSlow}

const (
	// The maximum number of tasks drawn per page and per node.
	maxTasksPerPage, maxTasksPerNode = 1200, 120
	// maxNamedTasks is the limit for showing task names: a node with more tasks shows them without names.
	maxNamedTasks = 8
)

type Row struct {
	Link                             ui.Link
	Role, Address, Capacity, Message string
	Status                           ui.Status
	// Tasks holds the tasks that most need attention; More counts the rest.
	Tasks []service.TaskRow
	More  int
	Named bool

	View *controlpb.NodeView
}

func (n Row) Texts() []string {
	return append(human.Pairs(n.View.GetNode().GetSpec().GetLabels()), n.Link.Text, n.Role, n.Address, n.Status.Text)
}

func rowOf(s *ui.Subject, v *controlpb.NodeView) Row {
	n := v.GetNode()
	has := n.GetDescription().GetResources()
	row := Row{
		Link: s.NodeLink(n.GetId()), Role: string(docker.Role(n.GetRole())), Address: n.GetDescription().GetDataAddr(),
		Capacity: fmt.Sprintf("%g CPUs, %s", float64(has.GetNanoCpus())/1e9, human.Memory(has.GetMemoryBytes())),
		Message:  n.GetStatus().GetMessage(), Status: ui.NodeStatus(v), View: v,
	}
	if v.GetLeader() {
		row.Role += ", leader"
	} else if v.GetManager() == controlpb.NodeView_REACHABILITY_UNREACHABLE {
		row.Role += ", unreachable"
	}
	return row
}

// Rows returns all nodes without their tasks. Nodes that need attention come first.
func Rows(s *ui.Subject) (rows []Row) {
	for _, v := range s.Nodes {
		rows = append(rows, rowOf(s, v))
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), cmp.Compare(a.Link.Text, b.Link.Text), cmp.Compare(a.Link.Path, b.Link.Path))
	})
	return rows
}

func tasksOn(ctx context.Context, r *ui.Request, nodeIDs ...string) ([]*clusterpb.Task, error) {
	if len(nodeIDs) == 0 {
		return nil, nil // an empty filter would select all
	}
	return client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), &controlpb.ListTasksRequest{NodeIds: nodeIDs})
}

// AddTasks adds each node's active tasks to its row.
func AddTasks(ctx context.Context, r *ui.Request, s *ui.Subject, rows []Row) error {
	var nodeIDs []string
	for _, row := range rows {
		nodeIDs = append(nodeIDs, row.View.GetNode().GetId())
	}
	tasks, err := tasksOn(ctx, r, nodeIDs...)
	if err != nil {
		return err
	}
	slices.SortFunc(tasks, human.CompareTasks)
	byNode, crashes := make(map[string][]service.TaskRow), service.Crashes(ctx, r, tasks)
	for _, t := range tasks {
		if on := t.GetNodeId(); !lifecycle.Ended(t.GetStatus().GetState()) {
			byNode[on] = append(byNode[on], service.TaskRow{ID: t.GetId(), Name: pod.ShortName(t), Status: crashes.TaskStatus(t, s.Nodes[on].GetNode())})
		}
	}
	for i, nodeID := range nodeIDs {
		all := byNode[nodeID]
		slices.SortStableFunc(all, func(a, b service.TaskRow) int { return cmp.Compare(a.Status.Tone, b.Status.Tone) })
		shown := ui.First(min(maxTasksPerNode, maxTasksPerPage/len(rows)), all)
		rows[i].Tasks, rows[i].More, rows[i].Named = shown, len(all)-len(shown), len(all) <= maxNamedTasks
	}
	return nil
}

func loadNodes(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	found := ui.Search(r, Rows(s))
	return found, AddTasks(ctx, r, s, found.Rows)
}

// Find finds a node.
func Find(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{
		Section: "Nodes", Title: r.Name, Path: "/nodes/" + url.PathEscape(r.Name), Kind: whypb.Kind_KIND_NODE,
		Tabs: []string{"Tasks", "Stats", "Events", "Why"},
	}
	found, err := r.Nodes().GetNode(ctx, &controlpb.GetNodeRequest{Node: r.Name})
	if err != nil {
		return s, err
	}
	n := found.GetNode().GetNode()
	s.Nodes, s.EventFilters = map[string]*controlpb.NodeView{n.GetId(): found.GetNode()}, []string{"node=" + n.GetId()}
	row, availability := rowOf(s, found.GetNode()), string(docker.NodeOf(found.GetNode()).Spec.Availability)
	s.Title, s.Status = row.Link.Text, row.Status
	s.Facts = []ui.Fact{
		ui.Plain("Role", row.Role), ui.Plain("Availability", availability), ui.Plain("Address", row.Address), ui.Plain("Capacity", row.Capacity),
		ui.Plain("Version", n.GetDescription().GetVersion()), ui.Plain("Kernel", n.GetDescription().GetKernel()),
		ui.Plain("Labels", strings.Join(human.Pairs(n.GetSpec().GetLabels()), ", ")), ui.Plain("Taints", strings.Join(n.GetSpec().GetTaints(), ", ")),
		ui.Plain("Message", row.Message),
	}
	for _, a := range []ui.Action{
		{Label: "Activate", Value: "active"},
		{Label: "Pause", Value: "pause"},
		{Label: "Drain", Value: "drain", Confirm: "Move all tasks off " + s.Title + "?"},
	} {
		if a.Value != availability {
			a.Path, a.Field = row.Link.Path+"/availability", "availability"
			s.Actions = append(s.Actions, a)
		}
	}
	s.Tasks, err = tasksOn(ctx, r, n.GetId())
	return s, err
}
