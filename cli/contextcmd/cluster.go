package contextcmd

import (
	"context"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/tcpcontext"
	"github.com/muster/muster/client/contexts"
	capb "github.com/muster/muster/proto/ca/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// clusterParts selects the parts of a context to fetch from the cluster.
type clusterParts struct{ ca, hosts, overHTTPS bool }

func (p clusterParts) fetch(ctx context.Context, conn grpc.ClientConnInterface, c *contexts.Context) error {
	if p.ca {
		roots, err := capb.NewCAServiceClient(conn).GetRootCA(ctx, &capb.GetRootCARequest{})
		if err != nil {
			return err
		}
		c.CA = string(roots.GetRootPem())
	}
	if p.hosts {
		return tcpcontext.Fetch(ctx, conn, c, p.overHTTPS || staysOnHTTPS(ctx, conn, *c))
	}
	return nil
}

// staysOnHTTPS reports whether a context keeps port 443. That port may also be a load balancer's, in front of the control
// ports.
func staysOnHTTPS(ctx context.Context, conn grpc.ClientConnInterface, c contexts.Context) bool {
	if !tcpcontext.UsesHTTPS(c) {
		return false
	}
	r, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	return err != nil || r.GetCluster().GetSpec().GetApiOverHttps()
}

// warnOfMissingProxy warns if nothing listens on the HTTPS port.
func warnOfMissingProxy(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface) {
	r, err := controlpb.NewRouteServiceClient(conn).ListRoutes(ctx, &controlpb.ListRoutesRequest{})
	if err == nil && len(r.GetRoutes()) == 0 {
		env.Warn("the context uses port 443, which opens only once the cluster has a route")
	}
}
