package bridge

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	// gatewayNetwork is the bridge network that gives a container external access if the container has no other source
	// of external access.
	gatewayNetwork = "muster_gwbridge"
	// assignmentTimeout limits the wait for the worker to receive a new endpoint.
	assignmentTimeout = 10 * time.Second
	// releaseTimeout limits how long a stop waits for the managers. After a timeout, reconcile finishes releasing the
	// endpoints.
	releaseTimeout = 2 * time.Second
)

// Overlays gives access to the networks of the cluster. Its methods return Unavailable if a retry may succeed.
type Overlays interface {
	// Find returns a network that this node's containers may join. Outside a cluster, it returns NotFound.
	Find(ctx context.Context, ref string) (*clusterpb.Network, error)
	// Put stores an endpoint in the cluster, and returns its addresses.
	Put(ctx context.Context, e *clusterpb.NodeEndpoint) (addresses []string, err error)
	// Plug attaches an endpoint to the data plane. It is idempotent.
	Plug(ctx context.Context, t ingress.Task) error
	// Release deletes an endpoint's device, and then frees its addresses. It is idempotent.
	Release(ctx context.Context, endpointID string) error
	// Disconnect removes a network from a container's spec. That change triggers a call of Manager.Attach.
	Disconnect(ctx context.Context, containerID, networkID string) error
}

// Connector is the part of a Manager that connects sandboxes to the networks of the cluster.
type Connector struct {
	m       *Manager
	cluster Overlays
	// changed is signaled when the endpoints in the cluster may differ from those of the sandboxes.
	changed wait.Signal
}

// overlayNetwork converts a network of the cluster.
func overlayNetwork(record *clusterpb.Network) *network {
	n := &network{overlay: record, id: record.GetId(), name: record.GetSpec().GetName(), internal: record.GetSpec().GetInternal()}
	for _, text := range record.GetSubnets() {
		p, _ := netip.ParsePrefix(text) // the managers have validated it
		n.subnets = append(n.subnets, subnet{prefix: p})
	}
	return n
}

// resolve finds a network among the bridges, and then in the cluster. An exact match takes precedence over an ID
// prefix. If a container on this node is already in the network, no manager is queried.
func (c *Connector) resolve(ctx context.Context, ref string) (*network, error) {
	c.m.mu.Lock()
	n, err := c.m.networks.find(ref)
	exact := n != nil && (n.id == ref || n.name == ref)
	if !exact {
		for _, e := range overlayEndpoints(c.m.sandboxes) {
			if e.network.id == ref || e.network.name == ref || e.ref == ref {
				n, err, exact = e.network, nil, true
			}
		}
	}
	c.m.mu.Unlock()
	if exact || c.cluster == nil || ref == "" {
		return n, err
	}
	record, findErr := c.cluster.Find(ctx, ref)
	switch {
	case findErr == nil && (errdefs.IsNotFound(err) || record.GetSpec().GetName() == ref):
		return overlayNetwork(record), nil
	case errdefs.IsNotFound(findErr), !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(findErr):
		// Return the result of the bridge lookup, so that a bridge's ID prefix works even while the managers are
		// unavailable.
		return n, err
	}
	return nil, fmt.Errorf("could not attach to network %s: %w", ref, findErr)
}

// resolveOverlays returns the cluster networks that the specs refer to, keyed by the name or ID used in the spec.
func (c *Connector) resolveOverlays(ctx context.Context, s *sandbox, specs []*standalonepb.EndpointSpec) (map[string]*network, error) {
	overlays := make(map[string]*network)
	for _, spec := range specs {
		switch n, err := c.resolve(ctx, spec.GetNetwork()); {
		case err != nil:
			return nil, err
		case n.overlay != nil && s.isLease():
			return nil, errtext.Invalidf("network %s belongs to the cluster: a build needs a bridge network created with --scope local", n.name)
		case n.overlay != nil:
			overlays[spec.GetNetwork()] = n
		}
	}
	return overlays, nil
}

// overlayEndpoints returns the endpoints in networks of the cluster, by ID.
func overlayEndpoints(sandboxes map[string]*sandbox) map[string]*endpoint {
	all := make(map[string]*endpoint)
	for _, s := range sandboxes {
		for _, e := range s.endpoints {
			if e.isOverlay() {
				all[e.id] = e
			}
		}
	}
	return all
}

// register stores the new and changed endpoints of next in the cluster. For each new endpoint, it sets the addresses
// and attaches the endpoint to the data plane. next must be in Manager.pending. Otherwise reconcile would release the
// endpoints.
func (c *Connector) register(ctx context.Context, from, next *sandbox) error {
	for _, e := range next.endpoints {
		old := from.in(e.network.id)
		if !e.isOverlay() || old != nil && slices.Equal(from.dnsNames(old), next.dnsNames(e)) {
			continue
		}
		addrs, err := c.put(ctx, next, e)
		if err == nil && old == nil {
			c.m.mu.Lock()
			e.addrs, e.mac = addrs, ingress.TaskMAC(addrs[0].Addr())
			c.m.mu.Unlock()
			err = c.plug(ctx, next, e)
		}
		if err != nil {
			return fmt.Errorf("could not attach to network %s: %w", e.network.name, err)
		}
	}
	return nil
}

// put stores an endpoint in the cluster, and returns its address in each subnet.
func (c *Connector) put(ctx context.Context, s *sandbox, e *endpoint) (addrs []netip.Prefix, err error) {
	record := &clusterpb.NodeEndpoint{Id: e.id, ContainerId: s.id, NetworkId: e.network.id, Names: s.dnsNames(e)}
	requested := e.hostAddrs()
	if len(requested) == 0 {
		requested = e.static
	}
	for _, a := range requested {
		record.Addresses = append(record.Addresses, a.String())
	}
	given, err := c.cluster.Put(ctx, record)
	if err != nil {
		return nil, err
	}
	if len(given) != len(e.network.subnets) {
		return nil, fmt.Errorf("the managers allocated %d addresses for %d subnets: %w", len(given), len(e.network.subnets), errdefs.ErrInternal)
	}
	for i, text := range given {
		a, _ := netip.ParseAddr(text) // the managers have validated it
		addrs = append(addrs, netip.PrefixFrom(a, e.network.subnets[i].prefix.Bits()))
	}
	return addrs, nil
}

// plug creates an endpoint's device. It first waits until the worker has received the endpoint, because the network's
// rules and names arrive with the endpoint.
func (c *Connector) plug(ctx context.Context, s *sandbox, e *endpoint) error {
	waiting, cancel := context.WithTimeout(ctx, assignmentTimeout)
	defer cancel()
	for !assigned(c.m.cfg.Cluster())[e.id] {
		if !wait.Sleep(waiting, 2*time.Millisecond) {
			return fmt.Errorf("this node has not received the container's address from the managers: %w", errdefs.ErrUnavailable)
		}
	}
	return c.cluster.Plug(ctx, ingress.Task{
		ID: e.id, Netns: s.netns, Device: e.iface, Attachments: []ingress.Attachment{{Network: e.network.id, Addrs: e.hostAddrs()}},
	})
}

// assigned returns the IDs of the endpoints that the cluster stores for this node. w may be nil.
func assigned(w *ingress.Want) map[string]bool {
	ids := make(map[string]bool)
	for _, t := range cmp.Or(w, &ingress.Want{}).Tasks {
		if id.IsStandalone(t.ID) {
			ids[t.ID] = true
		}
	}
	return ids
}

// release frees the given endpoints. It skips endpoints in bridge networks.
func (c *Connector) release(ctx context.Context, endpoints []*endpoint) {
	for _, e := range endpoints {
		if e.isOverlay() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
			_ = c.cluster.Release(ctx, e.id) // reconcile retries, and reports the error
			cancel()
		}
	}
}

// addGateway adds a request for the gateway network if the container needs it for external access. That is the case if
// the container is in a non-internal cluster network and has no bridge network with external access. addGateway creates
// the gateway network if it is missing. c.m.mu must be held.
func (c *Connector) addGateway(requests []request) ([]request, error) {
	external := slices.DeleteFunc(slices.Clone(requests), func(r request) bool { return r.network.internal })
	if len(external) == 0 || slices.ContainsFunc(external, func(r request) bool { return !r.isOverlay() }) {
		return requests, nil
	}
	n := c.m.networks.named(gatewayNetwork)
	if n == nil {
		claims, err := foreignClaims(c.m.cfg.Cluster(), "")
		if err != nil {
			return nil, err
		}
		spec := &standalonepb.BridgeSpec{Name: gatewayNetwork, Options: map[string]string{optionICC: "false"}}
		if n, err = c.m.networks.plan(id.NewStandalone(), spec, claims); err != nil {
			return nil, err
		}
		if err := c.m.networks.put(n); err != nil {
			return nil, err
		}
	}
	n, err := c.m.activate(n)
	return append(requests, request{network: n, implicit: true}), err
}
