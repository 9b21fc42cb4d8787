package daemon

import (
	"context"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// connectImages sets the remaining fields of the image service. They cannot be set earlier, because some need the node,
// and the node is created after the image store.
func (r *runtime) connectImages(n *node.Node) {
	r.imageTags.Node = n
	s := &r.imageService
	s.Store, s.Events, s.Registries = r.images, &r.events, &resolver.Resolver{HostsDir: r.cfg.HostsDir}
	s.Standalone, s.DeniesEgress = r.standalone.List, r.standalone.DeniesEgress
	s.InCluster = func() bool { return n.Role() != clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED }
	s.Users = func(ctx context.Context, r *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
		return node.ImageUsers(ctx, n, r)
	}
}
