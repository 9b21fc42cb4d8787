package worker

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/host/nodeaddr"
	"github.com/muster/muster/internal/route/locality"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/task"
)

// wantOf returns the desired state of the node's kernel. It combines the data from managers with the node's more
// current view of its own tasks. It returns nil if the node has no node index (SelfIndex). The index is missing before
// a manager has assigned it, and after the node is removed from the cluster. The parameter "own" lists the node's
// cluster ports, except for the data path port.
func wantOf(h *desiredState, tasks map[string]task.Snapshot, nodeID, dataAddr string, own ...port.Key) *ingress.Want {
	if h.settings.GetSelfIndex() == 0 {
		return nil
	}
	w := &ingress.Want{
		Self:  ingress.Node{ID: nodeID, Index: h.settings.GetSelfIndex(), Underlay: parseAddr(dataAddr)},
		Port:  uint16(h.settings.GetDataPathPort()),
		Index: h.index,
		Proxy: h.hosts.Len() > 0,

		HTTPRoutes:    h.routeCounts.plain > 0,
		HTTPSRoutes:   h.routeCounts.secure > 0,
		DenyEgress:    h.settings.GetDenyEgress(),
		EncryptedPort: port.Wireguard,
		PodNetwork:    h.podNetwork(),
		HostPods:      hasHostPods(h, tasks),
	}
	w.Self.NAT = parseAddr(h.settings.GetSelfNatAddr())
	for _, key := range h.ownPorts(own) {
		w.Own = append(w.Own, ingress.Listener{Protocol: port.IPProtocol(key.Protocol), Port: uint16(key.Number)})
	}
	for _, n := range h.settings.GetNetworks() {
		w.Networks = append(w.Networks, ingress.Network{
			ID: n.GetId(), Name: n.GetName(), Subnets: parsePrefixes(n.GetSubnets()),
			Ingress: n.GetId() == network.Ingress, Internal: n.GetInternal(), MTU: int(network.MTU(n.GetOptions())), Encrypted: n.GetEncrypted(),
			HostAccess: network.HasHostAccess(n.GetOptions()), Local: n.GetLocal(),
		})
	}
	local := h.localNetworks()
	elsewhere := func(a ingress.Attachment) bool { return local[a.Network] }
	w.Nodes = slices.Grow(w.Nodes, len(h.peers))
	for _, id := range slices.Sorted(maps.Keys(h.peers)) {
		n := h.peers[id].kernel
		n.Manager = h.isManager(id)
		if len(local) > 0 {
			n.Attachments = slices.DeleteFunc(slices.Clone(n.Attachments), elsewhere)
		}
		w.Nodes = append(w.Nodes, n)
	}
	balanced := balancedPortsOn(h, nodeID)
	for _, id := range slices.Sorted(maps.Keys(tasks)) {
		if t := tasks[id]; t.Attached {
			w.Tasks = append(w.Tasks, ingress.Task{
				ID: id, Attachments: Attachments(t.Task.GetAttachments()), Ports: slices.Concat(targets(t.Task.GetPorts()), balanced[id].published, h.routed[id]),
			})
		}
	}
	for _, e := range h.settings.GetEndpoints() {
		w.Tasks = append(w.Tasks, ingress.Task{ID: e.GetId(), Attachments: []ingress.Attachment{{Network: e.GetNetworkId(), Addrs: parseAddrs(e.GetAddresses())}}})
	}
	w.Ports = append(meshPorts(h, tasks, nodeID), hostPorts(tasks)...)
	w.Services = withVirtual(h.virtual, servingNow(h, tasks, nodeID))
	w.Guards = guards(h, tasks)
	w.Outside = outsideOf(h)
	return w
}

// peer is another node, both as managers sent it and in the data plane's format. Its task addresses are parsed once
// rather than for each data plane update.
type peer struct {
	*dispatchpb.Peer
	kernel ingress.Node
}

func newPeer(p *dispatchpb.Peer) *peer {
	n := ingress.Node{
		ID: p.GetId(), Index: p.GetIndex(), Underlay: parseAddr(p.GetDataAddr()), Addrs: parseAddrs(p.GetAddresses()), Found: parseAddrs(p.GetFound()),
		Attachments: Attachments(p.GetAttachments()), Blocks: parsePrefixes(p.GetBlocks()), NoInbound: nodeaddr.IsTunneled(p.GetControlAddr()),
	}
	control, _ := netip.ParseAddrPort(p.GetControlAddr()) // the port is optional
	n.Name, n.ControlPort, n.NAT, n.Legacy = p.GetHostname(), control.Port(), parseAddr(p.GetNatAddr()), !p.GetReflectsProbes()
	n.Down, n.Retired = p.GetDown(), parseAddrs(p.GetRetired())
	copy(n.Key[:], p.GetWireguardKey())
	return &peer{p, n}
}

// targets returns the target ports of a task's published ports.
func targets(ports []*clusterpb.Port) (list []ingress.Listener) {
	for _, p := range ports {
		list = append(list, ingress.Listener{Protocol: port.IPProtocol(p.GetProtocol()), Port: uint16(p.GetTarget())})
	}
	return list
}

// endpointView is an endpoint from managers: a task that accepts connections.
type endpointView interface {
	GetNodeId() string
	GetTaskId() string
	GetIgnoreReadiness() bool
}

// acceptsConnections reports whether an endpoint accepts new connections. A local endpoint normally accepts them only
// while its task is serving. The node therefore stops routing to a stopping or unhealthy task even before the managers
// receive the task's status. An endpoint that ignores readiness accepts connections until its task is stopping. The
// endpoint of a standalone container has no task, and always accepts connections.
func acceptsConnections(e endpointView, nodeID string, tasks map[string]task.Snapshot) bool {
	if e.GetNodeId() != nodeID || e.GetTaskId() == "" {
		return true
	}
	t := tasks[e.GetTaskId()]
	return t.Serving || e.GetIgnoreReadiness() && !t.Stopping && !t.Released
}

// meshPorts returns the ports that are published on every node.
func meshPorts(h *desiredState, tasks map[string]task.Snapshot, nodeID string) (ports []ingress.Port) {
	for _, p := range slices.SortedFunc(maps.Values(h.ports), port.Compare) {
		meshed := published(p)
		meshed.Sticky = p.GetSticky()
		if p.GetOnDemand() {
			meshed.OnDemand = p.GetServiceId()
		}
		nearest, others := locality.Nearest(p.GetTrafficDistribution(), h.self, accepting(p.GetEndpoints(), nodeID, tasks))
		meshed.Endpoints, meshed.Distant = portEndpoints(nearest), portEndpoints(others)
		ports = append(ports, meshed)
	}
	return ports
}

// accepting returns the endpoints that accept new connections. It copies the list only if it must omit one.
func accepting(all []*dispatchpb.MeshEndpoint, nodeID string, tasks map[string]task.Snapshot) []*dispatchpb.MeshEndpoint {
	idle := func(e *dispatchpb.MeshEndpoint) bool { return !acceptsConnections(e, nodeID, tasks) }
	if !slices.ContainsFunc(all, idle) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), idle)
}

func portEndpoints(list []*dispatchpb.MeshEndpoint) (endpoints []ingress.Endpoint) {
	endpoints = slices.Grow(endpoints, len(list))
	for _, e := range list {
		endpoints = append(endpoints, endpoint(e.GetAddresses(), e.GetTarget()))
	}
	return endpoints
}

// published converts a published port to the data plane's format. The result has no endpoints.
func published(p interface {
	port.Published
	GetHostIp() string
	GetAllow() []string
},
) ingress.Port {
	at, _ := port.ParseHostIP(p.GetHostIp()) // no host IP means all addresses
	return ingress.Port{
		Protocol: port.IPProtocol(p.GetProtocol()), Published: uint16(p.GetPublished()), At: at, Allow: parsePrefixes(p.GetAllow()),
	}
}

// hostPorts returns the ports that are published only on this node. It omits the ports of tasks that are not serving.
func hostPorts(tasks map[string]task.Snapshot) (ports []ingress.Port) {
	found := make(map[port.Key]*ingress.Port)
	var keys []port.Key
	for _, id := range slices.Sorted(maps.Keys(tasks)) {
		t := tasks[id]
		if !t.Serving {
			continue
		}
		for _, p := range t.Status.GetHostPorts() {
			k := port.Of(p)
			if found[k] == nil {
				found[k] = new(published(p))
				found[k].HostMode = true
				keys = append(keys, k)
			}
			found[k].Endpoints = append(found[k].Endpoints, endpoint(network.Answering(t.Task.GetAttachments()), p.GetTarget()))
		}
	}
	for _, k := range keys {
		ports = append(ports, *found[k])
	}
	return ports
}

// Attachments converts attachments to the data plane's format.
func Attachments(list []*clusterpb.Attachment) (attachments []ingress.Attachment) {
	for _, a := range list {
		attachments = append(attachments, ingress.Attachment{Network: a.GetNetworkId(), Addrs: parseAddrs(a.GetAddresses())})
	}
	return attachments
}

func endpoint(addresses []string, target uint32) (e ingress.Endpoint) {
	for _, s := range addresses {
		switch a := parseAddr(s); {
		case a.Is4():
			e.Addr4 = netip.AddrPortFrom(a, uint16(target))
		case a.Is6():
			e.Addr6 = netip.AddrPortFrom(a, uint16(target))
		}
	}
	return e
}

// parseAddr returns the address, or the zero Addr if s does not parse. The data plane rejects an invalid address with
// an error that names it.
func parseAddr(s string) netip.Addr {
	a, _ := netip.ParseAddr(s)
	return a.Unmap()
}

func parsePrefixes(list []string) (prefixes []netip.Prefix) {
	for _, s := range list {
		if p, err := netip.ParsePrefix(s); err == nil {
			prefixes = append(prefixes, p)
		}
	}
	return prefixes
}

func parseAddrs(list []string) (addrs []netip.Addr) {
	for _, s := range list {
		if a := parseAddr(s); a.IsValid() {
			addrs = append(addrs, a)
		}
	}
	return addrs
}
