package probe

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/hostfw"
	"github.com/muster/muster/internal/text"
)

// service has the address that the clients of a published port call, and the port of its tasks.
type service struct {
	protocol byte
	called   netip.AddrPort
	target   uint16
}

// portPaths returns an IPv4 path with the real addresses and ports of each published port, and one to the outside. The
// probe translates the packets itself and drops them, so they reach no load balancer, task or other host.
func portPaths(w *desired.Want) (paths []path) {
	const maxPortPaths = 64
	r, node := taskRig(), w.Self.Underlay.Unmap()
	for _, p := range w.Ports[:min(len(w.Ports), maxPortPaths)] {
		if node.Is4() && len(p.Endpoints) > 0 && p.Endpoints[0].Addr4.IsValid() && !p.At.IsValid() && !desired.IsOwnPort(w, p) {
			e := p.Endpoints[0].Addr4
			s := &service{p.Protocol, netip.AddrPortFrom(node, p.Published), e.Port()}
			paths = append(paths, path{desired.KeyOf(p).String(), r.fromOutside(), r.addr(client, false), e.Addr(), true, s})
		}
	}
	outside := netip.MustParseAddrPort("198.51.100.1:443") // a documentation address, which takes the default route
	return append(paths, path{"external hosts", r.fromInside(), r.addr(container, false), outside.Addr(), false, &service{protocol: syscall.IPPROTO_TCP, called: outside}})
}

// closedPorts distinguishes ports that a change of the firewall has closed from ports that were closed from the start.
// The latter are taken as intended: the firewall may admit other clients than the probe.
type closedPorts struct {
	digest     [sha256.Size]byte
	hasChanged bool            // the rules have changed since the last probe without general losses
	isIntended map[string]bool // by port
}

func (c *closedPorts) observe(rules hostfw.Ruleset) {
	c.hasChanged, c.digest = c.hasChanged || c.isIntended != nil && c.digest != rules.Digest, rules.Digest
	if c.isIntended == nil {
		c.isIntended = make(map[string]bool)
	}
}

// describe returns a [*Finding] for the losses of port paths, or nil.
func (c *closedPorts) describe(losses []loss) error {
	var ports, places []string
	for _, l := range losses {
		if _, known := c.isIntended[l.name]; !known {
			c.isIntended[l.name] = !c.hasChanged
		}
		if !c.isIntended[l.name] {
			ports, places = append(ports, l.name), append(places, fmt.Sprintf("%s %v", l.name, l.chains))
		}
	}
	if c.hasChanged = false; len(ports) == 0 {
		return nil
	}
	return &Finding{Fault: PortDropped, Ports: ports, Text: "changed rules drop test connections to " + text.List(places, 3) + "; if that is intended, restart the daemon"}
}
