package view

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
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Nodes lists the nodes and their tasks.
var Nodes = Content{template: "nodes", load: loadNodes, Refresh: refreshSlow}

const (
	// The maximum number of tasks drawn per page and per node.
	maxTasksPerPage, maxTasksPerNode = 1200, 120
	// maxNamedTasks is the limit for showing task names: a node with more tasks shows them without names.
	maxNamedTasks = 8
)

type nodeRow struct {
	Link                             link
	Role, Address, Capacity, Message string
	Status                           status
	// Tasks holds the tasks that most need attention; More counts the rest.
	Tasks []taskRow
	More  int
	Named bool

	view *controlpb.NodeView
}

func (n nodeRow) texts() []string {
	return append(human.Pairs(n.view.GetNode().GetSpec().GetLabels()), n.Link.Text, n.Role, n.Address, n.Status.Text)
}

func (s *Subject) nodeRow(v *controlpb.NodeView) nodeRow {
	n := v.GetNode()
	has := n.GetDescription().GetResources()
	row := nodeRow{
		Link: s.nodeLink(n.GetId()), Role: string(docker.Role(n.GetRole())), Address: n.GetDescription().GetDataAddr(),
		Capacity: fmt.Sprintf("%g CPUs, %s", float64(has.GetNanoCpus())/1e9, human.Memory(has.GetMemoryBytes())),
		Message:  n.GetStatus().GetMessage(), Status: nodeStatus(v), view: v,
	}
	if v.GetLeader() {
		row.Role += ", leader"
	} else if v.GetManager() == controlpb.NodeView_REACHABILITY_UNREACHABLE {
		row.Role += ", unreachable"
	}
	return row
}

// nodeRows returns all nodes without their tasks. Nodes that need attention come first.
func nodeRows(s *Subject) (rows []nodeRow) {
	for _, v := range s.nodes {
		rows = append(rows, s.nodeRow(v))
	}
	slices.SortFunc(rows, func(a, b nodeRow) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), cmp.Compare(a.Link.Text, b.Link.Text), cmp.Compare(a.Link.Path, b.Link.Path))
	})
	return rows
}

func tasksOn(ctx context.Context, r *Request, nodeIDs ...string) ([]*clusterpb.Task, error) {
	if len(nodeIDs) == 0 {
		return nil, nil // an empty filter would select all
	}
	return client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), &controlpb.ListTasksRequest{NodeIds: nodeIDs})
}

// addTasks adds each node's active tasks to its row.
func addTasks(ctx context.Context, r *Request, s *Subject, rows []nodeRow) error {
	var nodeIDs []string
	for _, row := range rows {
		nodeIDs = append(nodeIDs, row.view.GetNode().GetId())
	}
	tasks, err := tasksOn(ctx, r, nodeIDs...)
	if err != nil {
		return err
	}
	slices.SortFunc(tasks, human.CompareTasks)
	byNode := make(map[string][]taskRow)
	for _, t := range tasks {
		if on := t.GetNodeId(); !lifecycle.Ended(t.GetStatus().GetState()) {
			byNode[on] = append(byNode[on], taskRow{ID: t.GetId(), Name: pod.ShortName(t), Status: taskStatus(t, s.nodes[on].GetNode())})
		}
	}
	for i, nodeID := range nodeIDs {
		all := byNode[nodeID]
		slices.SortStableFunc(all, func(a, b taskRow) int { return cmp.Compare(a.Status.Tone, b.Status.Tone) })
		shown := first(min(maxTasksPerNode, maxTasksPerPage/len(rows)), all)
		rows[i].Tasks, rows[i].More, rows[i].Named = shown, len(all)-len(shown), len(all) <= maxNamedTasks
	}
	return nil
}

func loadNodes(ctx context.Context, r *Request, s *Subject) (any, error) {
	found := search(r, nodeRows(s))
	return found, addTasks(ctx, r, s, found.Rows)
}

// Node finds a node.
func Node(ctx context.Context, r *Request) (*Subject, error) {
	s := &Subject{
		Section: "Nodes", Title: r.Name, Path: "/nodes/" + url.PathEscape(r.Name), kind: whypb.Kind_KIND_NODE,
		Tabs: []string{"Tasks", "Stats", "Events", "Why"},
	}
	found, err := r.Nodes().GetNode(ctx, &controlpb.GetNodeRequest{Node: r.Name})
	if err != nil {
		return s, err
	}
	n := found.GetNode().GetNode()
	s.nodes, s.EventFilters = map[string]*controlpb.NodeView{n.GetId(): found.GetNode()}, []string{"node=" + n.GetId()}
	row, availability := s.nodeRow(found.GetNode()), string(docker.NodeOf(found.GetNode()).Spec.Availability)
	s.Title, s.Status = row.Link.Text, row.Status
	s.Facts = []fact{
		plain("Role", row.Role), plain("Availability", availability), plain("Address", row.Address), plain("Capacity", row.Capacity),
		plain("Version", n.GetDescription().GetVersion()), plain("Kernel", n.GetDescription().GetKernel()),
		plain("Labels", strings.Join(human.Pairs(n.GetSpec().GetLabels()), ", ")), plain("Taints", strings.Join(n.GetSpec().GetTaints(), ", ")),
		plain("Message", row.Message),
	}
	for _, a := range []action{
		{Label: "Activate", Value: "active"},
		{Label: "Pause", Value: "pause"},
		{Label: "Drain", Value: "drain", Confirm: "Move all tasks off " + s.Title + "?"},
	} {
		if a.Value != availability {
			a.Path, a.Field = row.Link.Path+"/availability", "availability"
			s.Actions = append(s.Actions, a)
		}
	}
	s.tasks, err = tasksOn(ctx, r, n.GetId())
	return s, err
}
