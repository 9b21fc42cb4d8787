package bridge

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/errtext"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// resolverTimeout limits how long a container's start waits for the resolver.
const resolverTimeout = 5 * time.Second

// Check implements engine.Networks.
func (m *Manager) Check(ctx context.Context, e *standalonepb.EndpointSpec) (networkID string, err error) {
	n, err := m.Connector.resolve(ctx, e.GetNetwork())
	if err != nil {
		return "", err
	}
	_, err = parseRequest(n, e)
	return n.id, err
}

// Attach implements engine.Networks.
func (m *Manager) Attach(ctx context.Context, c *standalonepb.Container) (*standalonepb.Sandbox, error) {
	if err := m.awaitRestore(ctx); err != nil {
		return nil, err
	}
	defer m.changed.Notify()
	previous, next, err := m.reserve(ctx, c)
	if err != nil {
		return nil, err
	}
	from := cmp.Or(previous, &sandbox{netns: next.netns})
	if err = namespace.Create(next.netns); err == nil {
		err = rewire(ctx, from, next)
	}
	if err == nil {
		err = awaitSubnets(ctx, next)
	}
	if err == nil {
		err = m.Connector.register(ctx, from, next)
	}
	var resolvable <-chan struct{}
	if err == nil {
		resolvable, err = m.replace(from, next)
	}
	if err != nil {
		return nil, errors.Join(err, m.revert(context.WithoutCancel(ctx), previous, next))
	}
	m.finish(ctx, next.id, from, next)
	m.cfg.publishChanges(from, next)
	select {
	case <-resolvable:
	case <-ctx.Done():
	case <-time.After(resolverTimeout):
		m.cfg.Log.WarnContext(ctx, "starting a container before its DNS resolver is ready", "container", next.id, "waited", resolverTimeout)
	}
	return next.describe(), nil
}

// revert undoes a failed change. previous is nil if the container had no sandbox (network namespace).
func (m *Manager) revert(ctx context.Context, previous, failed *sandbox) error {
	if previous == nil {
		return m.remove(ctx, failed)
	}
	defer m.finish(ctx, failed.id, failed, previous)
	err := rewire(ctx, failed, previous)
	_, replaceErr := m.replace(failed, previous)
	return errors.Join(err, replaceErr)
}

// Detach implements engine.Networks.
func (m *Manager) Detach(ctx context.Context, containerID string) error {
	if err := m.awaitRestore(ctx); err != nil {
		return err
	}
	m.mu.Lock()
	s := m.sandboxes[containerID]
	m.mu.Unlock()
	if s == nil {
		return nil
	}
	defer m.cfg.publishChanges(s, &sandbox{})
	return m.remove(ctx, s)
}

// remove deletes a sandbox. It frees the addresses and ports last, when no rule refers to them.
func (m *Manager) remove(ctx context.Context, s *sandbox) error {
	defer m.finish(ctx, s.id, s, &sandbox{})
	err := unplug(s)
	_, replaceErr := m.replace(s, &sandbox{})
	if err := deleteHalfClosed(s); err != nil {
		m.cfg.Log.WarnContext(ctx, "cannot delete the half-closed connections to a container", "container", s.id, "err", err)
	}
	return errors.Join(err, replaceErr)
}

// reserve plans a container's next sandbox, and allocates its addresses and ports. previous is nil if the
// container has no sandbox.
func (m *Manager) reserve(ctx context.Context, c *standalonepb.Container) (previous, next *sandbox, err error) {
	if next, err = newSandbox(c, m.cfg.netns(c.GetId())); err != nil {
		return nil, nil, err
	}
	overlays, err := m.Connector.resolveOverlays(ctx, next, c.GetSpec().GetEndpoints())
	if err != nil {
		return nil, nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	previous = m.sandboxes[next.id]
	requests, err := m.requests(c.GetSpec().GetEndpoints(), overlays)
	if err != nil {
		return nil, nil, err
	}
	if err := next.connect(requests, cmp.Or(previous, &sandbox{}), usedAddrs(m.sandboxes, m.pending)); err != nil {
		return nil, nil, err
	}
	switch {
	case next.external() == nil: // as in Docker, internal networks publish nothing
	case previous != nil && len(previous.ports) > 0:
		next.ports = previous.ports
	default:
		if err := m.allocatePorts(ctx, next, c.GetSpec().GetPorts()); err != nil {
			m.ports.release(next.ports, nil)
			return nil, nil, err
		}
	}
	m.pending[next.id] = next
	return previous, next, nil
}

// requests validates endpoints and creates their bridges. m.mu must be held.
func (m *Manager) requests(specs []*standalonepb.EndpointSpec, overlays map[string]*network) (requests []request, err error) {
	for _, spec := range specs {
		n := overlays[spec.GetNetwork()]
		if n == nil {
			if n, err = m.networks.find(spec.GetNetwork()); err == nil {
				n, err = m.activate(n)
			}
		}
		if err != nil {
			return nil, err
		}
		r, err := parseRequest(n, spec)
		if err != nil {
			return nil, err
		}
		requests = append(requests, r)
	}
	return m.Connector.addGateway(requests)
}

func usedAddrs(groups ...map[string]*sandbox) map[netip.Addr]bool {
	used := make(map[netip.Addr]bool)
	for _, group := range groups {
		for _, s := range group {
			for _, e := range s.endpoints {
				for _, p := range e.addrs {
					used[p.Addr()] = true
				}
			}
		}
	}
	return used
}

// allocatePorts allocates the ports and adds their bindings to a sandbox. After an error, the sandbox keeps the
// bindings that were already allocated. m.mu must be held.
func (m *Manager) allocatePorts(ctx context.Context, s *sandbox, ports []*standalonepb.PortBinding) error {
	// Allocate fixed ports first, so that a binding with a port range cannot take a port that another binding requires.
	byChoices := func(a, b *standalonepb.PortBinding) int { return cmp.Compare(size(hostPorts(a)), size(hostPorts(b))) }
	for _, given := range slices.SortedStableFunc(slices.Values(ports), byChoices) {
		b, err := parseBinding(given, s.external().network.hostIP)
		if err != nil {
			return err
		}
		if v6 := b.hostIP.Is6(); b.protocol != "tcp" && b.hostIP.IsValid() && (s.gateway(v6) == nil || v6 && b.hostIP.IsLoopback()) {
			return errtext.Invalidf("cannot publish %s port %d on %s: use a host address other than ::1, in an IP family for which the container has an address", b.protocol, b.target, b.hostIP)
		}
		if err := m.ports.allocate(ctx, b, given, m.cfg.Cluster(), m.proxyTarget(s.id)); err != nil {
			return err
		}
		s.ports = append(s.ports, b)
	}
	return nil
}

// proxyTarget returns a function that returns a container's current address, or the zero Addr.
func (m *Manager) proxyTarget(sandboxID string) func() netip.Addr {
	return func() netip.Addr {
		m.mu.Lock()
		defer m.mu.Unlock()
		if s := m.sandboxes[sandboxID]; s != nil && s.external() != nil {
			return s.external().addrs[0].Addr()
		}
		return netip.Addr{}
	}
}

// replace switches the rules and the resolver from the sandbox "from" to the sandbox "to". If "to" has no ID, replace
// only drops the rules and DNS entries of "from". The addresses of "from" stay reserved until finish is called. The
// channel is closed when the resolver has applied the change.
func (m *Manager) replace(from, to *sandbox) (resolvable <-chan struct{}, err error) {
	m.mu.Lock()
	if from.id != "" {
		m.pending[from.id] = from
		delete(m.sandboxes, from.id)
	}
	if to.id != "" {
		m.sandboxes[to.id] = to
	}
	resolvable = m.sendNames()
	m.mu.Unlock()
	if err := m.syncRules(); err != nil {
		return nil, err
	}
	if len(to.ports) > 0 && slices.Equal(from.ports, to.ports) && from.targets() == to.targets() {
		return resolvable, nil
	}
	return resolvable, deleteFlows(slices.Concat(from.ports, to.ports))
}

// finish completes a change. It frees the addresses and ports that the sandbox "from" had and the sandbox "to" does not
// have.
func (m *Manager) finish(ctx context.Context, sandboxID string, from, to *sandbox) {
	m.Connector.release(ctx, from.without(to))
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pending, sandboxID)
	m.ports.release(from.ports, to.ports)
	m.Connector.Changed()
}

// sendNames sends the changed entries to the resolver, and returns a channel that is closed when they are
// in effect. m.mu must be held.
func (m *Manager) sendNames() <-chan struct{} {
	applied, d := make(chan struct{}), planDirectory(m.sandboxes)
	w := m.cfg.Cluster()
	d.denyEgress(w != nil && w.DenyEgress)
	if err := m.cfg.Resolver.Send(names.Standalone, d.since(m.directory), func() { close(applied) }); err != nil {
		m.cfg.Log.Warn("some names are omitted from the DNS table", "err", err)
	}
	m.directory = d
	return applied
}

// publishChanges emits a connect or disconnect event for each network that a container has joined or left. Leased
// namespaces and implicit endpoints cause no events.
func (c *Config) publishChanges(from, to *sandbox) {
	if from.isLease() && to.isLease() {
		return
	}
	for _, e := range from.without(to) {
		if !e.implicit {
			c.publish("disconnect", e.network, from.id)
		}
	}
	for _, e := range to.without(from) {
		if !e.implicit {
			c.publish("connect", e.network, to.id)
		}
	}
}
