// Package sshcontext adds a cluster's managers to a context with ssh hosts.
package sshcontext

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/sshconn"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Account returns the account in a node's label, or else the given user at the node's advertised address.
func Account(n *clusterpb.Node, user string) string {
	return cmp.Or(n.GetSpec().GetLabels()[sshconn.NodeLabel], sshconn.Target{User: user, Host: call.Host(n.GetDescription().GetControlAddr())}.Account())
}

// Index returns the index of the ssh endpoint with the target's host and port, or -1.
func Index(c contexts.Context, t sshconn.Target) int {
	return slices.IndexFunc(c.Hosts, func(e endpoint.Endpoint) bool {
		stored, _ := sshconn.Parse(e.Addr)
		return e.Scheme == endpoint.SSH && stored.Host == t.Host && stored.Port == t.Port
	})
}

// Add appends a host, unless the context has it.
func Add(c *contexts.Context, t sshconn.Target) {
	if Index(*c, t) < 0 {
		c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.SSH, Addr: t.String()})
	}
}

// Refresh adds the other managers of the connected daemon's cluster, if they have changed. It ignores a daemon outside
// the context's cluster. It removes no host, because only the user's own entry may work from the user's network.
func Refresh(ctx context.Context, conn grpc.ClientConnInterface, c *contexts.Context) (changed bool, _ error) {
	status, err := nodepb.NewLocalServiceClient(conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	id, managers := status.GetClusterId(), slices.Sorted(slices.Values(status.GetManagers()))
	if err != nil || id != cmp.Or(c.Cluster, id) || c.Cluster != "" && slices.Equal(managers, c.Managers) {
		return false, err
	}
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return false, err
	}
	first, _ := sshconn.Parse(c.Hosts[0].Addr)
	for _, v := range views {
		n := v.GetNode()
		if t, ok := sshconn.ParseLabel(Account(n, first.User)); ok && n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER && n.GetId() != status.GetNodeId() {
			if t.Sudo = first.Sudo; t.User != first.User && t.User != "" {
				t.Sudo = t.User != "root"
			}
			Add(c, t)
		}
	}
	c.Cluster, c.Managers = id, managers
	return true, nil
}
