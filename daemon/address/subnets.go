package address

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/proto/spec"
)

// defaultPools are the candidates for the IPv4 pool of a new cluster, in order. The last one is the part of
// 172.16.0.0/12 that bridge networks use last, without the default network of EC2 (172.31.0.0/16).
var defaultPools = []string{spec.DefaultAddrPool, "10.64.0.0/10", "10.32.0.0/11", "172.24.0.0/14"}

// InUse returns the networks that the host is attached to, and the other ranges that it reaches: the destinations of
// its routes, its gateways and its name servers.
func (h Host) InUse() (own, routed []netip.Prefix) {
	for _, n := range h.Near {
		if n.Own {
			own = append(own, n.Prefix)
		}
	}
	return own, ingress.Surroundings{Networks: h.Near, Servers: h.Servers}.Routes()
}

// AddrPools returns the address pools for a new cluster on this host. Unless an IPv4 pool is given, it adds the first
// default pool that the host's site does not use, if there is one. A single address in a pool rules out the entire
// pool, because a host's prefix length does not show the extent of its site.
func (h Host) AddrPools(given []string) []string {
	if slices.ContainsFunc(cidr.ParseAll(given), func(p netip.Prefix) bool { return p.Addr().Is4() }) {
		return given
	}
	own, routed := h.InUse()
	for _, pool := range cidr.ParseAll(defaultPools) {
		covered := slices.ContainsFunc(routed, func(p netip.Prefix) bool { return p.Overlaps(pool) && p.Bits() <= pool.Bits() })
		if !covered && !slices.ContainsFunc(own, pool.Overlaps) && !slices.ContainsFunc(h.Servers, pool.Contains) {
			return append(slices.Clone(given), pool.String())
		}
	}
	return given
}

// MustBeApart returns an error if a cluster's task subnets overlap the host's networks, or contain one of its gateways
// or name servers.
func (h Host) MustBeApart(subnets []string) error {
	tasks := cidr.ParseAll(subnets)
	if conflicts, _ := ingress.Overlaps(tasks, h.Near); conflicts != nil {
		return fmt.Errorf("%w: %w", conflicts, errdefs.ErrFailedPrecondition)
	}
	for _, subnet := range tasks {
		if i := slices.IndexFunc(h.Servers, subnet.Contains); i >= 0 {
			return fmt.Errorf("this host's gateway or name server %s is in the tasks' %s and would become unreachable: recreate that network with another --subnet: %w",
				h.Servers[i], subnet, errdefs.ErrFailedPrecondition)
		}
	}
	return nil
}

// ExplainUnreachable adds a possible cause to the failure to reach a manager. The manager cannot respond to a host
// whose address is in one of the cluster's subnets.
func (h Host) ExplainUnreachable(err error) error {
	if !errdefs.IsUnavailable(err) || !netip.MustParsePrefix(spec.DefaultAddrPool).Contains(h.preferred) {
		return err
	}
	return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
		`%v; also check that no subnet in "muster network inspect" contains this host's address %s, which is in the default address pool`, err, h.preferred))
}
