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
		return tcpcontext.Fetch(ctx, conn, c, p.overHTTPS || tcpcontext.UsesHTTPS(*c))
	}
	return nil
}

// warnOfMissingProxy warns if nothing listens on the HTTPS port.
func warnOfMissingProxy(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface) {
	r, err := controlpb.NewRouteServiceClient(conn).ListRoutes(ctx, &controlpb.ListRoutesRequest{})
	if err == nil && len(r.GetRoutes()) == 0 {
		env.Warn("the context uses port 443, which opens only once the cluster has a route")
	}
}
