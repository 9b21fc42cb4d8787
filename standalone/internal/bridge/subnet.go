package bridge

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/errtext"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// maxPrefix4 and maxPrefix6 are the longest prefixes with room for a gateway and a container.
const maxPrefix4, maxPrefix6 = 30, 126

// subnet is a network's address range in one family.
type subnet struct {
	prefix   netip.Prefix
	dynamic  netip.Prefix // the part of prefix from which addresses are allocated
	gateway  netip.Addr
	reserved map[netip.Addr]bool
}

// parseSubnet validates a subnet and selects its gateway if it has none.
func parseSubnet(given *standalonepb.Subnet) (s subnet, err error) {
	if s.prefix, err = parsePrefix("subnet", given.GetSubnet()); err != nil {
		return s, err
	}
	if a := s.prefix.Addr(); !a.IsGlobalUnicast() && !a.IsLinkLocalUnicast() || s.prefix.Bits() > a.BitLen()-2 {
		return s, errtext.Invalidf("invalid subnet %s: use unicast addresses and a prefix of at most /%d, or /%d for IPv6", s.prefix, maxPrefix4, maxPrefix6)
	}
	if s.dynamic = s.prefix; given.GetRange() != "" {
		if s.dynamic, err = parsePrefix("ip-range", given.GetRange()); err != nil {
			return s, err
		}
		if !s.prefix.Contains(s.dynamic.Addr()) || s.dynamic.Bits() < s.prefix.Bits() {
			return s, errtext.Invalidf("invalid ip-range %s: it is not within subnet %s", s.dynamic, s.prefix)
		}
	}
	s.reserved = make(map[netip.Addr]bool)
	for _, text := range given.GetReserved() {
		a, err := s.parseHost("auxiliary address", text)
		if err != nil {
			return s, err
		}
		s.reserved[a] = true
	}
	if given.GetGateway() != "" {
		s.gateway, err = s.parseHost("gateway", given.GetGateway())
	} else if s.gateway = s.firstFree(nil); !s.gateway.IsValid() {
		err = errtext.Invalidf("invalid subnet %s: no address is left for the gateway", s.dynamic)
	}
	return s, err
}

func parsePrefix(field, text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || p.Addr().Is4In6():
		return p, errtext.Invalidf("invalid %s %q: use CIDR notation, such as 172.28.0.0/16", field, text)
	case p != p.Masked():
		return p, errtext.Invalidf("invalid %s %s: it should be %s", field, p, p.Masked())
	}
	return p, nil
}

// parseHost parses an address that a host in the subnet can have.
func (s subnet) parseHost(field, text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if err != nil || !s.isHost(a) {
		return a, errtext.Invalidf("invalid %s %q: it is not a host address in subnet %s", field, text, s.prefix)
	}
	return a, nil
}

// isHost reports whether a is in the subnet, and is neither its network nor its broadcast address.
func (s subnet) isHost(a netip.Addr) bool {
	return s.prefix.Contains(a) && a != s.prefix.Addr() && (a.Is6() || s.prefix.Contains(a.Next()))
}

func (s subnet) isFree(a netip.Addr, used map[netip.Addr]bool) bool {
	return s.isHost(a) && a != s.gateway && !s.reserved[a] && !used[a]
}

// firstFree returns the lowest free address of the dynamic range, or the zero Addr.
func (s subnet) firstFree(used map[netip.Addr]bool) netip.Addr {
	for a := s.dynamic.Addr(); s.dynamic.Contains(a); a = a.Next() {
		if s.isFree(a, used) {
			return a
		}
	}
	return netip.Addr{}
}

// Pool is an IPv4 range that is divided into subnets with the prefix length Size.
type Pool struct {
	Base netip.Prefix
	Size int
}

// ParsePool parses a pool in dockerd's format, base=172.80.0.0/16,size=24.
func ParsePool(text string) (p Pool, err error) {
	for field := range strings.SplitSeq(text, ",") {
		switch key, value, _ := strings.Cut(field, "="); key {
		case "base":
			p.Base, _ = netip.ParsePrefix(value)
		case "size":
			p.Size, _ = strconv.Atoi(value)
		default:
			return p, errtext.Invalidf("address pool %q: unknown key %q: use base and size", text, key)
		}
	}
	if a := p.Base.Addr(); !a.Is4() || !a.IsGlobalUnicast() || p.Base != p.Base.Masked() || p.Size < p.Base.Bits() || p.Size > maxPrefix4 {
		return p, errtext.Invalidf("address pool %q: base must be an IPv4 prefix, and size must be between its prefix length and %d, as in base=172.80.0.0/16,size=24", text, maxPrefix4)
	}
	return p, nil
}

// defaultPools returns Docker's default pools.
func defaultPools() []Pool {
	return []Pool{
		{netip.MustParsePrefix("172.17.0.0/16"), 16},
		{netip.MustParsePrefix("172.18.0.0/15"), 16},
		{netip.MustParsePrefix("172.20.0.0/14"), 16},
		{netip.MustParsePrefix("172.24.0.0/13"), 16},
		{netip.MustParsePrefix("192.168.0.0/16"), 20},
	}
}

// freeSubnet returns the first subnet of the pools that overlaps none of the taken prefixes.
func freeSubnet(pools []Pool, taken []netip.Prefix) (netip.Prefix, error) {
	for _, pool := range pools {
		if p := cidr.FirstFree(pool.Base, pool.Size, taken); p.IsValid() {
			return p, nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("all predefined address pools have been fully subnetted: remove unused networks, or specify a subnet: %w",
		errdefs.ErrResourceExhausted)
}

// uniqueLocalSubnet derives an IPv6 subnet (RFC 4193) from a network's random ID.
func uniqueLocalSubnet(networkID string) netip.Prefix {
	sum := sha256.Sum256([]byte(networkID))
	sum[0] = 0xfd
	return netip.PrefixFrom(netip.AddrFrom16([16]byte(sum[:16])), 64).Masked()
}
