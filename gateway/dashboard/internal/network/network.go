package network

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
)

var (
	// Topology draws networks as vertical lines and services as horizontal lines that join them.
	// Unlike a node-and-edge graph, this layout stays legible with hundreds of services.
	Topology = ui.Content{Template: Templates.Named("topology"), Load: loadTopology, Refresh: ui.RefreshSlow}
	// Members lists the tasks in a network.
	Members = ui.Content{Template: Templates.Named("members"), Load: loadMembers, Refresh: ui.RefreshSlow}
)

type topology struct {
	Networks ui.List[networkRow]
	// Columns lists the networks that the services on this page are attached to.
	Columns  []string
	Services ui.List[topologyRow]
}

type networkRow struct {
	Name, Traits    string
	Subnets         []string
	Services, Tasks uint32
}

func (n networkRow) Texts() []string { return append([]string{n.Name, n.Traits}, n.Subnets...) }

type topologyRow struct {
	service.Row
	Networks []string
}

func (t topologyRow) Texts() []string { return append([]string{t.Name, t.Ports}, t.Networks...) }

// In reports whether the service is in the network.
func (t topologyRow) In(name string) bool { return slices.Contains(t.Networks, name) }

func networkRowOf(v *controlpb.NetworkView) networkRow {
	n := v.GetNetwork()
	traits := map[string]bool{
		"published ports": n.GetSpec().GetIngress(), "encrypted": n.GetEncrypted(), "internal": n.GetSpec().GetInternal(),
		"per node": n.GetSpec().GetLocal(), "attachable": n.GetSpec().GetAttachable(), "denies by default": network.Denies(n.GetSpec()),
	}
	maps.DeleteFunc(traits, func(_ string, has bool) bool { return !has })
	return networkRow{
		Name: n.GetSpec().GetName(), Subnets: n.GetSubnets(), Traits: strings.Join(slices.Sorted(maps.Keys(traits)), ", "),
		Services: v.GetServices(), Tasks: v.GetTasks(),
	}
}

func loadTopology(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	views, err := client.ListNetworks(ctx, controlpb.NewNetworkServiceClient(r.Conn))
	if err != nil {
		return nil, err
	}
	services, err := service.Rows(ctx, r)
	if err != nil {
		return nil, err
	}
	var networks []networkRow
	for _, v := range views {
		networks = append(networks, networkRowOf(v))
	}
	slices.SortFunc(networks, func(a, b networkRow) int { return cmp.Compare(a.Name, b.Name) })
	data := topology{Networks: ui.Search(r, networks), Services: ui.Search(r, topologyRows(services))}
	for _, row := range data.Services.Rows {
		data.Columns = append(data.Columns, row.Networks...)
	}
	slices.Sort(data.Columns)
	data.Columns = slices.Compact(data.Columns)
	return data, nil
}

// topologyRows returns the services that attach to a network or publish a port, grouped by their
// networks.
func topologyRows(services []service.Row) (rows []topologyRow) {
	for _, svc := range services {
		row := topologyRow{Row: svc}
		for _, a := range svc.View.GetService().GetSpec().GetTask().GetNetworks() {
			row.Networks = append(row.Networks, a.GetNetwork())
		}
		slices.Sort(row.Networks)
		if len(row.Networks) > 0 || row.Ports != "" {
			rows = append(rows, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b topologyRow) int { return slices.Compare(a.Networks, b.Networks) })
	return rows
}

// Find finds a network.
func Find(ctx context.Context, r *ui.Request) (s *ui.Subject, err error) {
	s = &ui.Subject{Section: "Networks", Title: r.Name, Path: "/networks/" + url.PathEscape(r.Name), Tabs: []string{"Members", "Events"}}
	if s.Network, err = controlpb.NewNetworkServiceClient(r.Conn).GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: r.Name}); err != nil {
		return s, err
	}
	n := s.Network.GetNetwork()
	s.EventFilters = []string{"network=" + n.GetId()}
	row := networkRowOf(&controlpb.NetworkView{Network: n})
	s.Title, s.Facts = row.Name, []ui.Fact{ui.Plain("Subnets", strings.Join(row.Subnets, ", ")), ui.Plain("Properties", row.Traits), ui.Plain("Created", ui.Ago(n.GetCreatedAt()))}
	return s, s.LoadNodes(ctx, r)
}

type memberRow struct {
	Service, Task, Node ui.Link
	Virtual, Addresses  []string
}

func (m memberRow) Texts() []string {
	return slices.Concat(m.Virtual, m.Addresses, []string{m.Service.Text, m.Task.Text, m.Node.Text})
}

func loadMembers(_ context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	var rows []memberRow
	for _, user := range s.Network.GetUsers() {
		row := memberRow{Service: ui.ServiceLink(user.GetName()), Virtual: user.GetVirtual()}
		if len(user.GetTasks()) == 0 {
			rows = append(rows, row)
		}
		for _, t := range user.GetTasks() {
			row.Task, row.Node, row.Addresses = ui.Link{Text: t.GetName(), Path: "/tasks/" + t.GetId()}, s.NodeLink(t.GetNodeId()), t.GetAddresses()
			rows = append(rows, row)
		}
	}
	for _, c := range s.Network.GetContainers() {
		rows = append(rows, memberRow{
			Service: ui.Link{Text: "(standalone container)"}, Task: ui.Link{Text: c.GetName()}, Node: s.NodeLink(c.GetNodeId()), Addresses: c.GetAddresses(),
		})
	}
	return ui.Search(r, rows), nil
}
