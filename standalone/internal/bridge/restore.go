package bridge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/muster/muster/ingress/namespace"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Restore implements engine.Networks. If a container's sandbox cannot be repaired, Restore logs the error and
// continues with the other containers.
func (m *Manager) Restore(ctx context.Context, running []*standalonepb.Container) error {
	defer m.markRestored()
	running = slices.DeleteFunc(slices.Clone(running), func(c *standalonepb.Container) bool { return c.GetNetwork() == nil })
	if m.isRestored() && len(running) == 0 {
		// There is nothing to restore: no earlier daemon with the same directories has changed the kernel.
		return nil
	}
	defer m.changed.Notify()
	m.mu.Lock()
	for _, c := range running {
		if m.sandboxes[c.GetId()] != nil { // an earlier attempt has adopted it
			continue
		}
		if err := m.adopt(ctx, c); err != nil {
			m.cfg.Log.ErrorContext(ctx, "cannot restore a container's network completely", "container", c.GetId(), "err", err)
		}
	}
	err := m.removeStrays()
	m.sendNames()
	m.mu.Unlock()
	m.admit(true)
	err = errors.Join(err, m.updatePerimeter())
	for _, f := range m.firewalls {
		err = errors.Join(err, f.adopt())
	}
	return err
}

// adopt registers a running container's sandbox, and recreates its missing parts. m.mu must be held.
func (m *Manager) adopt(ctx context.Context, c *standalonepb.Container) error {
	s, err := newSandbox(c, m.cfg.netns(c.GetId()))
	m.sandboxes[s.id] = s
	// If the run directory was removed, recover the namespace from the container's process.
	if pid := c.GetStatus().GetPid(); pid != 0 && !namespace.Is(s.netns) {
		err = errors.Join(err, namespace.Adopt(s.netns, fmt.Sprintf("/proc/%d/ns/net", pid)))
	}
	intact := &sandbox{}
	records := c.GetNetwork().GetEndpoints()
	if gateway := c.GetNetwork().GetGateway(); gateway != nil {
		records = append(slices.Clip(records), gateway)
	}
	for _, record := range records {
		e, parseErr := m.networks.recordedEndpoint(record, c.GetSpec().GetEndpoints())
		if parseErr != nil {
			err = errors.Join(err, parseErr)
			continue
		}
		s.endpoints = append(s.endpoints, e)
		if e.implicit = record == c.GetNetwork().GetGateway(); e.isOverlay() {
			// Connector.reconcile repairs the endpoints in cluster networks.
			continue
		}
		if isPlugged(e) {
			intact.endpoints = append(intact.endpoints, e)
		}
		_, activateErr := m.activate(e.network)
		err = errors.Join(err, activateErr, enableForwarding(e.network))
	}
	for _, record := range c.GetNetwork().GetPorts() {
		b, parseErr := parseBinding(record, netip.Addr{})
		if err = errors.Join(err, parseErr); parseErr == nil {
			// Keep the binding even if listen fails because a host process has bound the port in the meantime. The
			// nftables rules still forward the port to the container.
			err = errors.Join(err, b.listen(ctx, m.proxyTarget(s.id)))
			s.ports = append(s.ports, b)
			m.ports.add(b)
		}
	}
	return errors.Join(err, rewire(ctx, intact, s))
}

// isPlugged reports whether an endpoint's veth is up and in a bridge.
func isPlugged(e *endpoint) bool {
	link, _ := findDevice(e.veth()) // after an error, the repair reports the cause
	return link != nil && link.Attrs().MasterIndex != 0 && link.Attrs().Flags&net.FlagUp != 0
}

// recordedEndpoint combines the values that were allocated for an endpoint with its spec.
func (r *registry) recordedEndpoint(record *standalonepb.Endpoint, specs []*standalonepb.EndpointSpec) (*endpoint, error) {
	n, err := r.find(record.GetNetworkId())
	if record.GetClusterNetwork() != nil {
		n = overlayNetwork(record.GetClusterNetwork())
	} else if err != nil {
		// Fall back to the name. If the default network could not be stored, it has a new ID after a restart.
		if n, err = r.find(record.GetNetworkName()); err != nil {
			return nil, err
		}
	}
	e := &endpoint{id: record.GetId(), request: request{network: n}}
	for _, spec := range specs {
		ref := spec.GetNetwork()
		if found, _ := r.find(ref); found == n || n.overlay != nil && (ref == n.name || found == nil && strings.HasPrefix(n.id, ref)) {
			if e.request, err = parseRequest(n, spec); err != nil {
				return nil, err
			}
		}
	}
	for _, text := range record.GetAddresses() {
		p, _ := netip.ParsePrefix(text)
		e.addrs = append(e.addrs, p)
	}
	if !slices.EqualFunc(e.addrs, n.subnets, func(p netip.Prefix, s subnet) bool { return s.isHost(p.Addr()) }) {
		return nil, fmt.Errorf("the addresses %s are not in network %s", record.GetAddresses(), n.name)
	}
	e.iface = record.GetInterface()
	e.mac, err = net.ParseMAC(record.GetMacAddress())
	return e, err
}

// removeStrays deletes the namespaces and devices that belong to no sandbox. m.mu must be held.
func (m *Manager) removeStrays() error {
	entries, err := os.ReadDir(m.cfg.NetnsDir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	for _, e := range entries {
		if m.sandboxes[e.Name()] == nil && m.pending[e.Name()] == nil {
			err = errors.Join(err, namespace.Delete(m.cfg.netns(e.Name())))
		}
	}
	// Keep the default bridge while any container runs, because "host-gateway" resolves to that bridge's address.
	if len(m.sandboxes) > 0 {
		if link, _ := findBridge(m.networks.named(defaultNetwork)); link != nil {
			_, activateErr := m.activate(m.networks.named(defaultNetwork))
			err = errors.Join(err, activateErr)
		}
	}
	var keep []string
	for _, n := range m.activeNetworks() {
		keep = append(keep, n.device)
		for _, s := range m.users(n) {
			keep = append(keep, s.in(n.id).veth())
		}
	}
	return errors.Join(err, deleteOtherDevices(keep))
}
