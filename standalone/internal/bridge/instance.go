package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/id"
)

// subnetTimeout limits the wait for the data plane to leave a subnet to a new bridge.
const subnetTimeout = 10 * time.Second

// isInstance reports whether n is a bridge that was created from a network of the cluster, and has that network's ID.
func (n *network) isInstance() bool { return n.overlay == nil && id.Valid(n.id) }

// sharesSubnet reports whether n is an instance whose subnet the cluster's network has too.
func (n *network) sharesSubnet() bool {
	return n.isInstance() && len(n.record.GetSpec().GetSubnets()) > 0
}

// resolverID returns the network's ID in the resolver, where an instance must not replace the cluster's network.
func (n *network) resolverID() string {
	if n.isInstance() {
		return devicePrefix + n.id
	}
	return n.id
}

// awaitSubnets waits until the data plane has noticed the sandbox's bridges, and has deleted its "unreachable" routes
// to their subnets.
func awaitSubnets(ctx context.Context, s *sandbox) error {
	ctx, cancel := context.WithTimeout(ctx, subnetTimeout)
	defer cancel()
	for _, e := range s.endpoints {
		for e.network.sharesSubnet() {
			routes, err := netlink.RouteGet(e.addrs[0].Addr().AsSlice())
			if !errors.Is(err, unix.EHOSTUNREACH) && (len(routes) == 0 || usesBridge(routes[0])) {
				break
			}
			if !wait.Sleep(ctx, 10*time.Millisecond) {
				return fmt.Errorf("tasks on this node use the subnet of network %s: create the container again: %w", e.network.name, errdefs.ErrFailedPrecondition)
			}
		}
	}
	return nil
}

// usesBridge reports whether a route leads to one of our bridges.
func usesBridge(r netlink.Route) bool {
	link, _ := netlink.LinkByIndex(r.LinkIndex)
	return isOurBridge(link)
}
