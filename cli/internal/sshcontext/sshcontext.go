// Package sshcontext adds a cluster's managers to a context with ssh hosts.
package sshcontext

import (
	"cmp"
	"context"
	"slices"
	"strings"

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
// outside the context's cluster. It removes no host, because only the user's own entry may work from the user's network,
// and because "swarm leave" must not move on to another host. The client tries former managers last.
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
	if c.Cluster != "" && (c.Cluster != id || isCurrent(c, managers)) {
		return nil
	}
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return err
	}
	c.Cluster, c.Managers = id, append(managers, addManagers(c, views, status.GetNodeId())...)
	return store.Put(*c)
}

// isCurrent reports whether the last refresh saw these control addresses. Earlier releases stored no URLs.
func isCurrent(c *contexts.Context, managers []string) bool {
	addresses := slices.DeleteFunc(slices.Clone(c.Managers), func(m string) bool { return strings.HasPrefix(m, endpoint.SSH+"://") })
	return len(addresses) < len(c.Managers) && slices.Equal(addresses, managers)
}

// addManagers adds the missing managers to the hosts of c, and returns the URLs of all hosts that may be managers. self
// is the connected node.
func addManagers(c *contexts.Context, views []*controlpb.NodeView, self string) (urls []string) {
	first, _ := sshconn.Parse(c.Hosts[0].Addr)
	hasAlias := false // one of the other hosts is the user's own name for the connected node
	for _, v := range views {
		if v.GetNode().GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
			continue
		}
		t, ok := sshconn.ParseLabel(Account(v.GetNode(), first.User))
		t.Sudo = t.User != "root" && (first.Sudo || t.User != "" && t.User != first.User)
		i := slices.IndexFunc(c.Hosts, func(e endpoint.Endpoint) bool {
			stored, _ := sshconn.Parse(e.Addr)
			return stored.Host == t.Host && stored.Port == t.Port
		})
		switch {
		case i >= 0:
			urls = append(urls, c.Hosts[i].String())
		case v.GetNode().GetId() == self:
			hasAlias = true
		case ok:
			added := endpoint.Endpoint{Scheme: endpoint.SSH, Addr: t.String()}
			c.Hosts = append(c.Hosts, added)
			urls = append(urls, added.String())
		}
	}
	if hasAlias {
		urls = nil
		for _, host := range c.Hosts {
			urls = append(urls, host.String())
		}
	}
	return urls
}
