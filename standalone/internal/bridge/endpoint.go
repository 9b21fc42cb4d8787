package bridge

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/dockererr"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/host/sysctl"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// The options of an endpoint that have an effect.
const (
	optionInterface = "com.docker.network.endpoint.ifname"
	optionSysctls   = "com.docker.network.endpoint.sysctls"
)

// vethPrefix is the name prefix for the host end of a veth.
const vethPrefix = "mv"

var interfaceSysctl = lazyregexp.New(`^net\.(ipv4|ipv6|mpls)\.(\w+)\.(?i:IFNAME)\.(\w+)=(.+)$`)

// request is a validated EndpointSpec.
type request struct {
	network   *network
	static    []netip.Addr
	linkLocal []netip.Prefix
	mac       net.HardwareAddr
	iface     string
	sysctls   []sysctl.Setting // with %s for the interface in their paths
	aliases   []string
	links     []string
	priority  int32
	ref       string // the network as the spec names it
	implicit  bool   // added automatically for the gateway network; it has no spec
}

func (r *request) isOverlay() bool { return r.network.overlay != nil }

// parseRequest validates an EndpointSpec for its network.
func parseRequest(n *network, spec *standalonepb.EndpointSpec) (r request, err error) {
	r = request{network: n, aliases: slices.Clone(spec.GetAliases()), links: slices.Clone(spec.GetLinks()), priority: spec.GetGatewayPriority()}
	r.ref = spec.GetNetwork()
	switch {
	case r.isOverlay() && (spec.GetMacAddress() != "" || len(spec.GetLinkLocalAddresses()) > 0 || spec.GetOptions()[optionSysctls] != ""):
		return r, errtext.Invalidf("network %s belongs to the cluster: MAC addresses, link-local addresses and interface sysctls need a bridge network created with --scope local", n.name)
	case n.isDefault() && len(spec.GetAddresses()) > 0:
		return r, errtext.Invalidf(dockererr.AddressNeedsUserNetwork)
	case n.isDefault() && len(spec.GetAliases()) > 0:
		return r, errtext.Invalidf(dockererr.AliasNeedsUserNetwork)
	}
	for _, text := range spec.GetAddresses() {
		a, err := parseAddr(text)
		if err != nil || !slices.ContainsFunc(n.subnets, func(s subnet) bool { return s.isHost(a) }) {
			return r, errtext.Invalidf("invalid address %q: no configured subnet of network %s contains it", text, n.name)
		}
		if slices.ContainsFunc(r.static, func(other netip.Addr) bool { return other.Is4() == a.Is4() }) {
			return r, errtext.Invalidf("invalid address %s: specify at most one address per family", a)
		}
		r.static = append(r.static, a)
	}
	for _, text := range spec.GetLinkLocalAddresses() {
		a, err := parseAddr(text)
		if err != nil || !a.IsLinkLocalUnicast() {
			return r, errtext.Invalidf("invalid link-local IP address %q", text)
		}
		r.linkLocal = append(r.linkLocal, netip.PrefixFrom(a, a.BitLen()/2))
	}
	if text := spec.GetMacAddress(); text != "" {
		if r.mac, err = net.ParseMAC(text); err != nil || len(r.mac) != 6 || r.mac[0]&1 != 0 || [6]byte(r.mac) == [6]byte{} {
			return r, errtext.Invalidf("invalid MAC address %q: use a unicast address, such as 02:42:ac:11:00:02", text)
		}
	}
	return r, r.setOptions(spec.GetOptions())
}

func (r *request) setOptions(options map[string]string) error {
	if r.iface = options[optionInterface]; r.iface != "" && (!deviceName().MatchString(r.iface) || r.iface == "lo") {
		return errtext.Invalidf("invalid value %q for option %s: use a device name of at most 15 characters", r.iface, optionInterface)
	}
	for text := range strings.FieldsFuncSeq(options[optionSysctls], func(c rune) bool { return c == ',' }) {
		m := interfaceSysctl().FindStringSubmatch(text)
		if m == nil {
			return errtext.Invalidf("invalid value %q for option %s: use the form net.ipv4.conf.IFNAME.log_martians=1", text, optionSysctls)
		}
		r.sysctls = append(r.sysctls, sysctl.Setting{Path: "net/" + m[1] + "/" + m[2] + "/%s/" + m[3], Value: m[4]})
	}
	return nil
}

// endpoint is a container's connection to a network. Its mac and iface are always set.
type endpoint struct {
	request
	id    string
	addrs []netip.Prefix // one for each subnet of the network
}

// newEndpoint allocates the addresses for a request.
func newEndpoint(r request, used map[netip.Addr]bool) (*endpoint, error) {
	e := &endpoint{request: r, id: id.NewStandalone()}
	if r.isOverlay() { // the managers allocate the addresses later; see Connector.register
		return e, nil
	}
	for _, s := range r.network.subnets {
		var a netip.Addr
		if i := slices.IndexFunc(r.static, s.prefix.Contains); i >= 0 {
			if a = r.static[i]; !s.isFree(a, used) {
				return nil, fmt.Errorf("address %s of network %s: Address already in use: %w", a, r.network.name, errdefs.ErrFailedPrecondition)
			}
		} else if a = s.firstFree(used); !a.IsValid() {
			return nil, fmt.Errorf("no available addresses in %s of network %s: %w", s.dynamic, r.network.name, errdefs.ErrResourceExhausted)
		}
		e.addrs = append(e.addrs, netip.PrefixFrom(a, s.prefix.Bits()))
	}
	if e.mac == nil {
		e.mac = macOf(e.addrs[0].Addr())
	}
	return e, nil
}

// macOf derives a MAC address from an IP address, so that neighbor caches stay valid when the address is reused.
func macOf(a netip.Addr) net.HardwareAddr {
	b := a.As16()
	return append(net.HardwareAddr{0x02, 0x42}, b[12:]...)
}

// veth returns the name of the host end of the endpoint's veth.
func (e *endpoint) veth() string { return vethPrefix + id.Short(e.id) }

// addr returns the endpoint's address in a family, or the zero Addr. e may be nil.
func (e *endpoint) addr(v6 bool) netip.Addr {
	if e != nil {
		for _, p := range e.addrs {
			if p.Addr().Is6() == v6 {
				return p.Addr()
			}
		}
	}
	return netip.Addr{}
}

func (e *endpoint) hostAddrs() (addrs []netip.Addr) {
	for _, p := range e.addrs {
		addrs = append(addrs, p.Addr())
	}
	return addrs
}
