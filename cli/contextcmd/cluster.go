package contextcmd

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	capb "github.com/muster/muster/proto/ca/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// clusterParts selects the parts of a context to fetch from the cluster.
type clusterParts struct{ ca, hosts bool }

func (p clusterParts) fetch(ctx context.Context, conn grpc.ClientConnInterface, c *contexts.Context) (err error) {
	if p.ca {
		roots, err := capb.NewCAServiceClient(conn).GetRootCA(ctx, &capb.GetRootCARequest{})
		if err != nil {
			return err
		}
		c.CA = string(roots.GetRootPem())
	}
	if p.hosts {
		c.Hosts, err = managers(ctx, conn)
	}
	return err
}

func managers(ctx context.Context, conn grpc.ClientConnInterface) (hosts []endpoint.Endpoint, _ error) {
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	for _, n := range nodes {
		if addr := n.GetNode().GetDescription().GetControlAddr(); addr != "" && n.GetManager() != controlpb.NodeView_REACHABILITY_UNSPECIFIED {
			hosts = append(hosts, endpoint.Endpoint{Scheme: endpoint.TCP, Addr: addr})
		}
	}
	slices.SortFunc(hosts, func(a, b endpoint.Endpoint) int { return strings.Compare(a.Addr, b.Addr) })
	return hosts, err
}
