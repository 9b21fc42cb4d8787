package address

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/host/nodeaddr"
)

// AdvertisedDataPath returns the address to which other nodes send tunnel traffic.
func (s Settings) AdvertisedDataPath() netip.Addr { return cmp.Or(s.PublicDataPath, s.DataPath) }

// DialAddr returns the address at which this host reaches the control port that is advertised as addr. The two differ
// for the node's own port behind NAT, because not every router forwards a connection back to its source.
func (s Settings) DialAddr(addr string) string {
	if s.Advertise.Addr() != s.PublicDataPath || addr != s.Advertise.String() {
		return addr
	}
	if s.ListenHost() != "" {
		return s.Listen.String()
	}
	return netip.AddrPortFrom(s.DataPath, s.Listen.Port()).String()
}

// WithoutInbound returns the settings for a worker that is unreachable at its advertised address. They have only its
// local address, so that the node detects and follows a change of that address.
func (s Settings) WithoutInbound() Settings {
	s.Advertise = netip.AddrPortFrom(s.DataPath, s.Listen.Port())
	s.PublicDataPath = netip.Addr{}
	s.NoInbound = true
	return s
}

// CheckNAT returns an InvalidArgument if the advertised address is more likely a mistake than 1:1 NAT, which usually
// translates a private address to a public one. dataPath is the value of --data-path-addr, which overrides the check.
func (s Settings) CheckNAT(dataPath string) error {
	if dataPath != "" || !s.PublicDataPath.IsValid() || cidr.IsPublic(s.PublicDataPath) && !cidr.IsPublic(s.DataPath) {
		return nil
	}
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("--advertise-addr %s is not assigned to an interface of this host: "+
		"correct it or, if a router translates it to %s, also specify it with --data-path-addr", s.PublicDataPath, s.DataPath))
}

// isForeign reports whether a flag's value is a valid node address that this host does not have.
func (h Host) isForeign(value string) bool {
	a, err := h.lookup(value)
	return err == nil && isReachable(a) && !h.has(a)
}

// dataPathAddresses returns the local address of the tunnel endpoint and, behind 1:1 NAT, its public address.
func (h Host) dataPathAddresses(s Settings, dataPath string) (local, public netip.Addr, err error) {
	flag, addr := "--advertise-addr", s.Advertise.Addr()
	if dataPath != "" {
		flag = "--data-path-addr"
		if addr, err = h.lookup(dataPath); err == nil {
			err = invalidAddress(addr, nodeaddr.Check(addr))
		}
		if err != nil {
			return local, public, fmt.Errorf("%s: %w", flag, err)
		}
	}
	if h.has(addr) {
		return addr, public, nil
	}
	if local = h.behindNAT(addr, s.Listen.Addr()); !local.IsValid() {
		return local, public, fmt.Errorf("%s %s is not assigned to an interface of this host, and cannot be its public address, "+
			"because the host does not reach it through a router: correct it, or specify a local address with --data-path-addr: %w",
			flag, addr, errdefs.ErrInvalidArgument)
	}
	return local, addr, nil
}

// behindNAT returns the host address that a router translates to the public address. It returns the zero value if no
// router leads there, which catches a mistyped local address.
func (h Host) behindNAT(public, listen netip.Addr) netip.Addr {
	own, _ := h.InUse()
	if h.source == nil || !isReachable(public) || slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(public) }) {
		return netip.Addr{}
	}
	source := h.source(public)
	if h.has(listen) && isReachable(listen) && listen.BitLen() == source.BitLen() {
		return listen
	}
	return source
}
