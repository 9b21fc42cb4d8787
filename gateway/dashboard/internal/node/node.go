package node

import (
	"context"
	"net/url"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Summary shows the findings, resources, disks and tasks of a node.
var Summary = ui.Content{Template: Templates.Named("node"), Load: loadSummary, Refresh: ui.RefreshSlow}

type summary struct {
	Total Total
	Disks []disk
	Tasks *ui.Page
}

func loadSummary(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	rows := Rows(r, s)
	rows[0].setTasks(s.Tasks)
	var disks []disk
	var measuring ui.Group
	measuring.Go(func() { disks = loadDisks(ctx, r, rows[0].View.GetNode().GetId()) })
	addUsage(ctx, r, rows)
	measuring.Wait()
	tasks, err := service.Tasks.Load(ctx, r, s)
	return summary{Total: TotalOf(r, rows), Disks: disks, Tasks: &ui.Page{Request: r, Content: service.Tasks, Subject: s, Data: tasks}}, err
}

// Find finds a node.
func Find(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{
		Section: "Nodes", Title: r.Name, Path: "/nodes/" + url.PathEscape(r.Name), Kind: whypb.Kind_KIND_NODE,
		Tabs: []string{"Tasks", "Stats", "Timeline", "Events", "Why"},
	}
	found, err := r.Nodes().GetNode(ctx, &controlpb.GetNodeRequest{Node: r.Name})
	if err != nil {
		return s, err
	}
	n := found.GetNode().GetNode()
	s.Nodes, s.EventFilters = map[string]*controlpb.NodeView{n.GetId(): found.GetNode()}, []string{"node=" + n.GetId()}
	row, availability := rowOf(s, found.GetNode(), r.Findings()), string(docker.NodeOf(found.GetNode()).Spec.Availability)
	s.Title, s.Status, s.Health = row.Link.Text, row.Status, row.Health
	d := n.GetDescription()
	s.Facts = []ui.Fact{
		ui.Plain("Role", row.Role), ui.Plain("Availability", availability), ui.Plain("Address", row.Address),
		ui.Plain("Capacity", row.CPU.Format(row.CPU.Capacity)+" CPUs, "+row.Memory.Format(row.Memory.Capacity)),
		ui.Plain("Platform", strings.Trim(d.GetPlatform().GetOs()+"/"+d.GetPlatform().GetArchitecture(), "/")),
		ui.Plain("Version", d.GetVersion()), ui.Plain("Kernel", d.GetKernel()), ui.Plain("Joined", ui.Ago(n.GetCreatedAt())),
		ui.Plain("Labels", strings.Join(human.Pairs(n.GetSpec().GetLabels()), ", ")), ui.Plain("Taints", strings.Join(n.GetSpec().GetTaints(), ", ")),
	}
	if s.Tasks, err = client.ListTasks(ctx, controlpb.NewTaskServiceClient(r.Conn), &controlpb.ListTasksRequest{NodeIds: []string{n.GetId()}}); err != nil {
		return s, err
	}
	path := row.Link.Path + "/availability"
	for _, a := range []ui.Action{{Label: "Activate", Value: "active"}, {Label: "Pause", Value: "pause"}, {Label: "Drain", Value: "drain", Destructive: true}} {
		if a.Value == availability || !r.Allows("POST", path) {
			continue
		}
		if a.Path, a.Field = path, "availability"; a.Destructive {
			a.Confirm = drainPrompt(ctx, r, n, s.Tasks)
		}
		s.Actions = append(s.Actions, a)
	}
	return s, nil
}
