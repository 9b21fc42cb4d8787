// Package tcpcontext keeps the managers of a user's context up to date.
package tcpcontext

import (
	"context"
	"net"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/route/apitunnel"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Fetch replaces the hosts of c with the cluster's managers, which [Refresh] then follows. With overHTTPS, the hosts have
// the proxy's port.
func Fetch(ctx context.Context, conn grpc.ClientConnInterface, c *contexts.Context, overHTTPS bool) error {
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return err
	}
	c.Hosts, c.Managers = nil, nil
	for _, n := range nodes {
		addr := n.GetNode().GetDescription().GetControlAddr()
		if addr == "" || n.GetManager() == controlpb.NodeView_REACHABILITY_UNSPECIFIED {
			continue
		}
		c.Managers = append(c.Managers, addr)
		if overHTTPS {
			addr = net.JoinHostPort(call.Host(addr), apitunnel.Port)
		}
		c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.TCP, Addr: addr})
	}
	slices.Sort(c.Managers)
	slices.SortFunc(c.Hosts, func(a, b endpoint.Endpoint) int { return strings.Compare(a.Addr, b.Addr) })
	return nil
}

// UsesHTTPS reports whether a context reaches its managers through their proxies.
func UsesHTTPS(c contexts.Context) bool {
	return len(c.Hosts) > 0 && strings.HasSuffix(c.Hosts[0].Addr, ":"+apitunnel.Port) && !slices.Contains(c.Managers, c.Hosts[0].Addr)
}

// Refresh stores the current managers in a stored context, if they have changed. It ignores a context whose hosts the user
// has chosen, because the managers' own addresses may not work from the user's network.
func Refresh(ctx context.Context, conn grpc.ClientConnInterface, store contexts.Store, c contexts.Context) error {
	follows := c.IsTCP() && len(c.Managers) > 0 && c.HasCredential()
	if isStored := contexts.CheckName(c.Name) == nil; !follows || !isStored {
		return nil
	}
	status, err := nodepb.NewLocalServiceClient(conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil || slices.Equal(slices.Sorted(slices.Values(status.GetManagers())), c.Managers) {
		return err
	}
	fetched := c
	if err := Fetch(ctx, conn, &fetched, UsesHTTPS(c)); err != nil {
		return err
	}
	latest, err := store.Get(c.Name) // another command may have logged in meanwhile
	if err != nil || !slices.Equal(latest.Hosts, c.Hosts) {
		return err
	}
	latest.Hosts, latest.Managers = fetched.Hosts, fetched.Managers
	return store.Put(latest)
}
