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

// Refresh stores the cluster's ID and its other managers in a stored ssh context, if they have changed. It ignores a daemon
// outside the context's cluster. It removes no host, because only the user's own entry may work from the user's network.
func Refresh(ctx context.Context, conn grpc.ClientConnInterface, store contexts.Store, c *contexts.Context) error {
	isStored := contexts.CheckName(c.Name) == nil
	if c.Hosts[0].Scheme != endpoint.SSH || !isStored {
		return nil
	}
	status, err := nodepb.NewLocalServiceClient(conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return err
	}
	id, managers := status.GetClusterId(), slices.Sorted(slices.Values(status.GetManagers()))
	if c.Cluster != "" && (c.Cluster != id || slices.Equal(managers, c.Managers)) {
		return nil
	}
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return err
	}
	first, _ := sshconn.Parse(c.Hosts[0].Addr)
	for _, v := range views {
		t, ok := sshconn.ParseLabel(Account(v.GetNode(), first.User))
		t.Sudo = t.User != "root" && (first.Sudo || t.User != "" && t.User != first.User)
		known := v.GetNode().GetId() == status.GetNodeId() || slices.ContainsFunc(c.Hosts, func(e endpoint.Endpoint) bool {
			stored, _ := sshconn.Parse(e.Addr)
			return stored.Host == t.Host && stored.Port == t.Port
		})
		if ok && !known && v.GetNode().GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
			c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.SSH, Addr: t.String()})
		}
	}
	c.Cluster, c.Managers = id, managers
	return store.Put(*c)
}
