package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// List lists the nodes with their findings, resources and tasks.
var List = ui.Content{Template: Templates.Named("nodes"), Load: loadNodes, Refresh: ui.RefreshSlow}

const (
	// The maximum number of tasks drawn per page and per node.
	maxTasksPerPage, maxTasksPerNode = 1200, 120
	// maxNamedTasks is the limit for showing task names: a node with more tasks shows them without names.
	maxNamedTasks = 8
)

// Row is a node as the template "node-table" shows it.
type Row struct {
	Link          ui.Link
	Role, Address string
	Status        ui.Status
	// Diagnosable is set if the session may open the node's Why tab.
	Diagnosable bool
	Resources
	// Tasks holds the tasks that most need attention; More counts the rest.
	Tasks []service.TaskRow
	More  int
	Named bool

	View   *controlpb.NodeView
	Health ui.Health
	// active holds the node's tasks that have not ended.
	active []*clusterpb.Task
}

// IsHealthy reports whether a node is connected and has no finding.
func (n Row) IsHealthy() bool { return n.Health.Tone() == ui.Good && n.Status.Tone >= ui.Good }

// Texts returns the texts that a search matches.
func (n Row) Texts() []string {
	texts := append(human.Pairs(n.View.GetNode().GetSpec().GetLabels()), n.Link.Text, n.Role, n.Address, n.Status.Text)
	return append(texts, n.Health.Texts()...)
}

// StatusOf returns the most severe finding of a node, after its state unless the node is ready and active.
func StatusOf(v *controlpb.NodeView, findings ui.Findings) ui.Status {
	n, words := v.GetNode(), docker.NodeOf(v)
	health := findings.OfNode(n.GetId())
	switch {
	case !lifecycle.Well(n):
		return health.Annotate(ui.Status{Text: string(words.Status.State), Tone: ui.Muted})
	case !lifecycle.Active(n):
		return health.Annotate(ui.Status{Text: string(words.Spec.Availability), Tone: ui.Idle})
	}
	return health.Rate(ui.Status{Text: string(words.Status.State), Tone: ui.Good})
}

func rowOf(s *ui.Subject, v *controlpb.NodeView, findings ui.Findings) Row {
	n := v.GetNode()
	row := Row{
		Link: s.NodeLink(n.GetId()), Role: string(docker.Role(n.GetRole())), Address: n.GetDescription().GetDataAddr(),
		Status: StatusOf(v, findings), Resources: capacityOf(n.GetDescription().GetResources()), View: v, Health: findings.OfNode(n.GetId()),
	}
	if v.GetLeader() {
		row.Role += ", leader"
	} else if v.GetManager() == controlpb.NodeView_REACHABILITY_UNREACHABLE {
		row.Role += ", unreachable"
	}
	return row
}

// Rows returns all nodes without their tasks and usage. Nodes that need attention come first.
func Rows(r *ui.Request, s *ui.Subject) (rows []Row) {
	for _, v := range s.Nodes {
		rows = append(rows, rowOf(s, v, r.Findings()))
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), ui.CompareNames(a.Link.Text, b.Link.Text), cmp.Compare(a.Link.Path, b.Link.Path))
	})
	return rows
}

// AddChips selects the tasks and links that each row draws. [AddLoad] must have been called.
func AddChips(ctx context.Context, r *ui.Request, rows []Row) {
	var tasks []*clusterpb.Task
	for _, row := range rows {
		tasks = append(tasks, row.active...)
	}
	statuses := service.LoadTaskStatuses(ctx, r, tasks)
	for i, row := range rows {
		slices.SortFunc(row.active, human.CompareTasks)
		var all []service.TaskRow
		for _, t := range row.active {
			all = append(all, service.TaskRow{ID: t.GetId(), Name: pod.ShortName(t), Status: statuses.Of(t, row.View.GetNode())})
		}
		slices.SortStableFunc(all, func(a, b service.TaskRow) int { return cmp.Compare(a.Status.Tone, b.Status.Tone) })
		rows[i].Diagnosable = r.Allows("GET", row.Link.Path+"/why")
		shown := ui.First(min(maxTasksPerNode, maxTasksPerPage/len(rows)), all)
		rows[i].Tasks, rows[i].More, rows[i].Named = shown, len(all)-len(shown), len(all) <= maxNamedTasks
	}
}

// setTasks stores the node's tasks that have not ended, and their reservations.
func (n *Row) setTasks(tasks []*clusterpb.Task) {
	for _, t := range tasks {
		if !lifecycle.Ended(t.GetStatus().GetState()) {
			reserved := pod.Reservations(t.GetSpec())
			n.active = append(n.active, t)
			n.CPU.Reserved += float64(reserved.GetNanoCpus()) / 1e9
			n.Memory.Reserved += float64(reserved.GetMemoryBytes())
		}
	}
}

type nodeList struct {
	ui.List[Row]
	Health ui.Health
	Scoped bool
}

func loadNodes(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	data := nodeList{List: ui.Search(r, Rows(r, s)), Scoped: isScoped(r)}
	data.Health = r.Findings().All().Where(func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_NODE
	})
	if len(data.Rows) == 0 {
		return data, nil // an empty filter would select all tasks
	}
	request := &controlpb.ListTasksRequest{}
	for _, row := range data.Rows {
		request.NodeIds = append(request.NodeIds, row.View.GetNode().GetId())
	}
	err := AddLoad(ctx, r, data.Rows, func() ([]*clusterpb.Task, error) {
		return client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), request)
	})
	AddChips(ctx, r, data.Rows)
	return data, err
}
