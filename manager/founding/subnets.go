package founding

import (
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/allocator/ipam"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

func dataPathPort(n uint32) (uint32, error) {
	switch {
	case n == 0:
		return spec.DefaultDataPathPort, nil
	case n < 1024 || n > 49151:
		return 0, fmt.Errorf("--data-path-port %d: use 1024 to 49151: %w", n, errdefs.ErrInvalidArgument)
	}
	return n, nil
}

// ingressSubnets allocates the ingress network's subnets from the pools of both address families,
// avoiding the networks in use.
func ingressSubnets(v4, v6 []*clusterpb.AddrPool, inUse, routed []netip.Prefix) ([]string, error) {
	var subnets []string
	for _, pools := range [][]*clusterpb.AddrPool{ipam.ForIngress(v4), v6} {
		subnet, err := ipam.FreeSubnetBeside(pools, nil, inUse, routed)
		if err != nil {
			return nil, fmt.Errorf("--default-addr-pool: %w", err)
		}
		subnets = append(subnets, subnet.String())
	}
	return subnets, nil
}
