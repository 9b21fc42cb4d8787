package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/findings"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newListCommand(env *command.Env) *cobra.Command {
	self := ""
	cmd := &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List nodes",
		Args:    command.NoArgs,
	}
	return noun.List[controlpb.NodeServiceClient, *controlpb.NodeView]{
		Connect: command.Client(env, controlpb.NewNodeServiceClient),
		Table:   listTable,
		Filters: filter.Nodes(),
		Find: func(ctx context.Context, nodes controlpb.NodeServiceClient, _ []string, _ filter.Values) ([]*controlpb.NodeView, error) {
			all, err := client.ListNodes(ctx, nodes)
			if err != nil {
				return nil, fmt.Errorf("list nodes: %w", err)
			}
			self = selfID(ctx, env)
			return all, nil
		},
		Compare: func(a, b *controlpb.NodeView) int {
			return cmp.Or(cmp.Compare(hostname(a.GetNode()), hostname(b.GetNode())), cmp.Compare(a.GetNode().GetId(), b.GetNode().GetId()))
		},
		Notes: func(nodes []*controlpb.NodeView) []string {
			return append(statusMessages(nodes), findings.Summary(cmd.Context(), env, func(f *clusterpb.Finding) bool {
				return slices.ContainsFunc(nodes, func(v *controlpb.NodeView) bool { return v.GetNode().GetId() == f.GetSubject().GetId() })
			})...)
		},
		Rows: noun.Each(func(v *controlpb.NodeView) render.Row { return listRow(v, self) }),
	}.Command(env, cmd)
}

// statusMessages returns each node's status message. A message explains why the node is not ready, or
// describes a problem on a ready node.
func statusMessages(nodes []*controlpb.NodeView) (lines []string) {
	for _, v := range nodes {
		if message := v.GetNode().GetStatus().GetMessage(); message != "" {
			lines = append(lines, hostname(v.GetNode())+": "+message)
		}
	}
	return lines
}

func hostname(n *clusterpb.Node) string { return n.GetDescription().GetHostname() }

// listTable defines the list's columns. They match Docker's, because scripts select columns by position. The Gossip
// column shows a node's state as seen by the other nodes rather than by the managers.
func listTable() render.Table {
	return render.Table{
		{Field: "ID", Header: "ID", Cell: `{{.ID}}{{if eq (print .Self) "true"}} *{{end}}`},
		{Field: "Hostname", Header: "HOSTNAME"},
		{Field: "Status", Header: "STATUS"},
		{Field: "Availability", Header: "AVAILABILITY"},
		{Field: "ManagerStatus", Header: "MANAGER STATUS"},
		{Field: "EngineVersion", Header: "ENGINE VERSION"},
		{Field: "Self", Header: "SELF", Hidden: true},
		{Field: "Gossip", Header: "GOSSIP", Hidden: true},
		{Field: "Role", Header: "ROLE", Hidden: true},
		{Field: "Address", Header: "ADDRESS", Hidden: true},
		{Field: "Message", Header: "MESSAGE", Hidden: true},
	}
}

// selfID returns this node's ID, or "" if the client is connected to a tcp host, the daemon does not respond, or the
// node is in no cluster.
func selfID(ctx context.Context, env *command.Env) string {
	local, err := env.Local()
	if err != nil {
		return ""
	}
	status, err := local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return ""
	}
	return status.GetNodeId()
}

func listRow(v *controlpb.NodeView, self string) render.Row {
	n := docker.NodeOf(v)
	return render.Row{
		"ID":            n.ID,
		"Self":          n.ID == self,
		"Hostname":      n.Description.Hostname,
		"Status":        title(string(n.Status.State)),
		"Availability":  title(string(n.Spec.Availability)),
		"ManagerStatus": managerStatus(n.ManagerStatus),
		"Gossip":        n.Status.Gossip,
		"EngineVersion": n.Description.Engine.EngineVersion,
		"Role":          string(n.Spec.Role),
		"Address":       n.Status.Addr,
		"Message":       n.Status.Message,
	}
}
