package probe

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/hostfw"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/route/closedport"
)

// The proxy's ports.
const httpPort, httpsPort = 80, 443

// containerBridge matches the devices of Docker, Podman and libvirt. firewalld trusts them, but they lead to no visitor.
var containerBridge = lazyregexp.New(`^(docker0|docker_gwbridge|br-[0-9a-f]{12}|podman\d+|virbr\d+)$`)

// routePorts caches the last evaluation of the host's input rules.
type routePorts struct {
	mu      sync.Mutex
	subject string // the inputs of result
	result  error
}

// RoutePorts returns a [*closedport.Error] if the host's firewalls reject every client on the port of a route.
func (p Prober) RoutePorts() error {
	if !p.Want.HTTPRoutes && !p.Want.HTTPSRoutes {
		return nil
	}
	cache := &p.Forwarding.routePorts
	cache.mu.Lock()
	defer cache.mu.Unlock()
	return kernel.In(p.Netns, func(k *kernel.Handle) error {
		generation, err := ruleset.Generation() // unlike the digest, it covers the elements of all sets
		if err != nil {
			return err
		}
		rules, err := p.Forwarding.reader.Read(hostfw.Prerouting, hostfw.Input)
		if err != nil || !slices.ContainsFunc(rules.Chains, func(c hostfw.Chain) bool { return !c.IsNAT }) {
			return err
		}
		entrances, err := listEntrances(k)
		if err != nil {
			return err
		}
		subject := fmt.Sprint(generation, rules.Digest, entrances, p.Want.HTTPRoutes, p.Want.HTTPSRoutes)
		if subject == cache.subject {
			return cache.result
		}
		input := &inputFilter{chains: rules.Chains, entrances: entrances}
		result := input.describe(p.Want)
		if after, _ := ruleset.Generation(); after != generation { // the evaluation may have mixed two rulesets
			return cache.result
		}
		if err := input.evaluator.Err(); err != nil {
			return err
		}
		cache.subject, cache.result = subject, result
		return result
	})
}

// listEntrances returns a packet without a port for each address at which visitors may arrive.
func listEntrances(k *kernel.Handle) (entrances []hostfw.SYN, _ error) {
	addrs, err := kernel.ListAddrs(k.Netlink, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		ip := cidr.FromIPNet(a.IPNet).Addr()
		if !ip.IsGlobalUnicast() {
			continue
		}
		link, err := k.Netlink.LinkByIndex(a.LinkIndex)
		if err != nil { // the device has just been deleted
			continue
		}
		d := link.Attrs()
		isOurs := d.Group == reserved.OverlayGroup || d.Group == ruleset.BridgeGroup || d.Name == wireguard.Device
		if !isOurs && d.Name != "lo" && !containerBridge().MatchString(d.Name) {
			entrances = append(entrances, hostfw.SYN{Device: d.Name, Index: uint32(d.Index), Group: d.Group, To: netip.AddrPortFrom(ip, 0)})
		}
	}
	return entrances, nil
}

// inputFilter is the chains that a visitor's connection must pass.
type inputFilter struct {
	chains    []hostfw.Chain
	entrances []hostfw.SYN
	evaluator hostfw.Evaluator
}

// rejecting returns the chains that close a port in one address family. It returns none if any address is open.
func (f *inputFilter) rejecting(port uint16, v6 bool) (chains []hostfw.Chain) {
	for _, syn := range f.entrances {
		if syn.To.Addr().Is6() != v6 {
			continue
		}
		syn.To = netip.AddrPortFrom(syn.To.Addr(), port)
		here := slices.DeleteFunc(slices.Clone(f.chains), func(c hostfw.Chain) bool { return !f.evaluator.Rejects(c, syn) })
		if len(here) == 0 {
			return nil
		}
		chains = append(chains, here...)
	}
	return chains
}

// closing returns the chains that close a port to all visitors. Many hosts filter only IPv4, so an open IPv6 port
// counts only if a firewall makes an exception for it.
func (f *inputFilter) closing(port uint16) []hostfw.Chain {
	v4, v6 := f.rejecting(port, false), f.rejecting(port, true)
	hasIPv4 := slices.ContainsFunc(f.entrances, func(syn hostfw.SYN) bool { return syn.To.Addr().Is4() })
	isOpenForIPv4 := hasIPv4 && len(v4) == 0
	if isOpenForIPv4 || len(v6) == 0 && len(f.rejecting(discardPort, true)) > 0 {
		return nil
	}
	return slices.Concat(v4, v6)
}

// describe returns nil if each route's own port is open. A route with TLS works without port 80, which only redirects.
func (f *inputFilter) describe(w *desired.Want) error {
	closed := map[uint16][]hostfw.Chain{httpPort: f.closing(httpPort)}
	if w.HTTPSRoutes {
		closed[httpsPort] = f.closing(httpsPort)
	}
	breaksHTTP := w.HTTPRoutes && len(closed[httpPort]) > 0
	if !breaksHTTP && len(closed[httpsPort]) == 0 {
		return nil
	}
	var chains, ports, commands []string
	for _, port := range []uint16{httpPort, httpsPort} {
		for _, c := range closed[port] {
			chains = appendNew(chains, c.String())
			ports = appendNew(ports, fmt.Sprintf("%d/tcp", port))
			commands = appendNew(commands, c.AllowClients(port))
		}
	}
	return &closedport.Error{
		Commands: commands,
		Text:     fmt.Sprintf("visitors cannot reach the routes on this node: all connections to %s are rejected by %s", strings.Join(ports, " and "), strings.Join(chains, " and ")),
	}
}
