package provision

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/sshconn"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/role"
)

// indexOfHost returns the index of the ssh endpoint with the target's host and port, or -1.
func indexOfHost(hosts []endpoint.Endpoint, t sshconn.Target) int {
	return slices.IndexFunc(hosts, func(e endpoint.Endpoint) bool {
		stored, _ := sshconn.Parse(e.Addr)
		return e.Scheme == endpoint.SSH && stored.Host == t.Host && stored.Port == t.Port
	})
}

// addToContext stores a manager and its cluster's ID in the named context, if that is a stored ssh context.
func addToContext(env *command.Env, name, clusterID string, h *host) {
	c, err := env.Contexts().Get(name)
	if err != nil || c.Hosts[0].Scheme != endpoint.SSH {
		return
	}
	t := h.target
	t.Sudo, c.Cluster = h.facts.sudo, clusterID
	if indexOfHost(c.Hosts, t) < 0 {
		c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.SSH, Addr: t.String()})
	}
	if err := env.Contexts().Put(c); err != nil {
		env.Warn("context " + name + " was not updated: " + command.Text(err))
	}
}

// RefreshContext replaces the hosts of an ssh context with the accounts of the cluster's managers. Hosts that remain keep
// their order and settings.
func RefreshContext(ctx context.Context, conn grpc.ClientConnInterface, c *contexts.Context) error {
	cluster, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	first, _ := sshconn.Parse(c.Hosts[0].Addr)
	isManager := make(map[endpoint.Endpoint]bool)
	for _, v := range views {
		t, invalid := accountOf(v.GetNode(), first.User)
		if invalid != nil || role.Desired(v.GetNode()) != role.Manager {
			continue
		}
		if t.Sudo = cmp.Or(t.User, "root") != "root" || t.User == "" && first.Sudo; indexOfHost(c.Hosts, t) < 0 {
			c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.SSH, Addr: t.String()})
		}
		isManager[c.Hosts[indexOfHost(c.Hosts, t)]] = true
	}
	c.Cluster, c.Hosts = cluster.GetCluster().GetId(), slices.DeleteFunc(c.Hosts, func(e endpoint.Endpoint) bool { return !isManager[e] })
	return err
}
