// Package desired defines the desired state of a node's data plane, with its validation, queries and differences. It
// does no I/O. Package ingress exports this package's types as aliases, so their exported fields and methods are public
// API. Queries are functions instead of methods, which keeps them out of that API.
package desired

import (
	"net/netip"

	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/sharded"
)

// Want is the desired state of the node's kernel. It is always complete, never a delta, and is not
// modified after it is handed over.
type Want struct {
	// Self is this node. Its Attachments are not used.
	Self Node
	// Nodes are the other nodes. Nodes without tasks are included, because clients connect through them.
	Nodes []Node
	// OtherFamily are the nodes whose Underlay is not in this node's address family. The Plane moves them here from
	// Nodes, and programs nothing for them.
	OtherFamily []Node
	// Tasks are the tasks on this node that have a network namespace.
	Tasks []Task
	// Ports are all published ports of the cluster, those without an endpoint included.
	Ports []Port
	// Own are the ports on which this node listens for cluster traffic. They are never published,
	// even if they are in Ports.
	Own []Listener
	// Networks are all networks of the cluster. They do not overlap.
	Networks []Network
	// Services are all services with VIPs, once for each of their networks, under arbitrary keys. No two services share
	// a VIP. If this map shares an entry with the previous Want's map, the entry counts as unchanged and is not
	// compared.
	Services sharded.Map[Service]
	// Guards are the network policies of local tasks, including tasks that are not attached yet.
	Guards []Guard
	// Outside are the endpoints that have the address of a node or of an external host, in any order.
	Outside []Target
	// Unknown are the addresses that stale nodes have not received.
	Unknown []Unknown
	// Relayed are the IDs of the stale nodes to which this node offers itself as a relay, while they respond.
	Relayed []string
	// Leaderless is true while this node has no session, so that the Want may be outdated. The node then probes the
	// peers that stop responding more often, and notifies no peer that it is down.
	Leaderless bool
	// Proxy is true if the HTTP proxy runs on this node. Tasks may then connect to the node's ports 80 and 443.
	Proxy bool
	// HTTPRoutes is true if the proxy has a route without TLS, and HTTPSRoutes if it has a route with TLS.
	HTTPRoutes, HTTPSRoutes bool
	// DenyEgress blocks the containers in bridge networks from other hosts. Network.Internal does so for tasks.
	DenyEgress bool
	// PodNetwork is the ID of the network of Kubernetes pods, if there is one.
	PodNetwork string
	// HostPods is true if the node has a pod with hostNetwork. The node's own processes can then reach PodNetwork.
	HostPods bool
	// Port is the UDP port of VXLAN, the same on all nodes; Config.Port if zero.
	Port uint16
	// EncryptedPort is the UDP port of WireGuard, the same on all nodes.
	EncryptedPort uint16
	// Index is the index of the cluster state that this Want was computed from. The index is reported once the Want is
	// completely applied.
	Index uint64

	// takenGateways is set by [WithTakenGateways].
	takenGateways []netip.Addr
}

// Listener is a port on which a process listens.
type Listener struct {
	Protocol byte // unix.IPPROTO_TCP or IPPROTO_UDP
	Port     uint16
}

// Target is the address and port of a server.
type Target struct {
	Protocol byte
	At       netip.AddrPort
}

// Node is a node of the cluster as the data plane sees it.
type Node struct {
	ID string
	// Index is unique to the node, 1 to MaxNodeIndex. The node's tunnel
	// address, MAC, mark and routing table derive from it.
	Index uint32
	// Underlay is the address that VXLAN frames are sent to. It has the same address family on all nodes of a cluster.
	Underlay netip.Addr
	// Public is set only for Want.Self behind 1:1 NAT. Other nodes send frames to it, which arrive for Underlay.
	Public netip.Addr
	// NoInbound is set if the node is reachable only through the WireGuard tunnels that it opens. Its Underlay is
	// meaningful only in its own network, and may equal another node's.
	NoInbound bool
	// Addrs are the node's additional addresses, if known. They identify hairpin connections, in which a
	// client on this node reaches a task on the same node through another node. Such a connection is
	// masqueraded if its source is in Addrs or is Underlay.
	Addrs []netip.Addr
	// Found are the addresses in Underlay and Addrs that the managers verified as the node's own.
	// Task traffic to them goes through the tunnel. The other addresses that the node reports may
	// belong to another host.
	Found []netip.Addr
	// Key is the node's WireGuard public key. Without a key, the node is unreachable in encrypted
	// networks.
	Key wireguard.Key
	// PathMTU is the largest packet that reaches the node over the Overlay device, in bytes, or 0 if the path supports
	// the device's MTU. The Plane measures the path MTU and overwrites this field.
	PathMTU int
	// EncryptedPathMTU is like PathMTU, for the EncryptedOverlay device.
	EncryptedPathMTU int
	// Legacy is true if the node may run a version that does not reflect probes. Its tunnels are not monitored.
	Legacy bool
	// Name, ControlPort and NAT are optional, and used only for diagnosis. NAT is the address to which a router
	// translates the node's address, unless that is Underlay.
	Name        string
	ControlPort uint16
	NAT         netip.Addr
	// Attachments are the attachments of the node's tasks.
	Attachments []Attachment
	// Blocks are prefixes of 256 ingress addresses that belong to the node. Attachments may omit an address in a block
	// if that address accepts no connections from other nodes.
	Blocks []netip.Prefix
	// Manager is true if the node may relay connections, for this node and for stale nodes.
	Manager bool
	// Stale is true if the node has no session, or has just had none. Its tasks' connections may come through a manager.
	Stale bool
	// Down is true if a stale node is marked down. Its tunnel and its ports are not monitored.
	Down bool
	// Silent is true if a down node does not respond to probes. Its connections are rejected.
	Silent bool
	// Retired are the addresses of a down node's tasks that are cut off from the cluster. They are not in Attachments.
	Retired []netip.Addr
}

// Unknown lists the local addresses and VIPs that were allocated after a stale node's last update. The node may associate
// them with other services, so its connections to them are rejected.
type Unknown struct {
	// Index is the stale node's index.
	Index uint32
	Addrs []netip.Addr
	// Down also hides these addresses from the node's tasks, behind the gateways of their networks.
	Down bool
}

// Network is a network that tasks get their addresses from.
type Network struct {
	ID string
	// Name is the network's user-facing name.
	Name string
	// Subnets are the network's prefixes, IPv4 and IPv6.
	Subnets []netip.Prefix
	// Ingress is set if published ports route into the network. Ingress addresses have no other use: tasks cannot reach
	// each other through them.
	Ingress bool
	// Internal is set if the network has no external access.
	Internal bool
	// Local is set if the network connects only the tasks of one node.
	Local bool
	// HostAccess is set if the network's tasks may connect to all ports of their own node.
	HostAccess bool
	// MTU is the largest packet that tasks send in the network, in bytes. If it is zero or exceeds
	// the device's MTU, the device's MTU applies. The MTU of the Ingress network also applies to
	// external traffic, such as responses to clients.
	MTU int
	// Encrypted is set if nodes never exchange the network's traffic in plain text. If the ingress network is
	// encrypted, all other networks are encrypted too.
	Encrypted bool
}

// Service is a service in one of its networks.
type Service struct {
	// Network is the network ID.
	Network string
	// Virtual are the service's IPv4 and IPv6 VIPs in the network, including former VIPs that are
	// still in use. A connection to a VIP goes to an endpoint of the same family.
	Virtual []netip.Addr
	// Endpoints are the IPv4 and IPv6 addresses of the tasks that should get new connections, in any
	// order. If there are none, connections are refused.
	Endpoints []netip.Addr
	// OnDemand has the same meaning as Port.OnDemand.
	OnDemand string
	// Ports are the VIP ports that each have their own list of endpoints. The service's Endpoints and OnDemand apply
	// only to unlisted ports, and to listed ports without endpoints.
	Ports []VirtualPort
	// Sticky has the same meaning as Port.Sticky. It applies only to Ports.
	Sticky bool
}

// VirtualPort is a port of a VIP. Connections to it are translated to the ports of its endpoints.
type VirtualPort struct {
	Listener
	Endpoints []Endpoint
}

// Guard is the network policy for local tasks in one network. It exists only if access is
// restricted.
type Guard struct {
	// Tasks are the tasks' addresses in that network.
	Tasks []netip.Addr
	// Callers are the allowed clients. If the list is empty, new connections are rejected and existing ones continue.
	Callers []Caller
}

// Caller is a client that may connect to a guarded task.
type Caller struct {
	From []netip.Prefix
	// To is the allowed port; all ports if zero.
	To Listener
	// LastPort is the end of a port range that starts at To.Port. It is ignored unless it is greater than To.Port.
	LastPort uint16
}

// Attachment holds the addresses of a task, or of a node's tasks, in one network.
type Attachment struct {
	// Network is the network ID.
	Network string
	Addrs   []netip.Addr
}

// Task is a task on this node.
type Task struct {
	ID string
	// Attachments are the task's networks, starting with the ingress network. Each attachment has at most one IPv4 and
	// one IPv6 address. All addresses are on the task's single device.
	Attachments []Attachment
	// Ports are the target ports of the task's published ports. They stay listed after the task has stopped
	// being an endpoint, because other nodes may not have received that update yet.
	Ports []Listener
	// Netns and Device are set to attach a network namespace that another component owns. Netns is the path of the
	// namespace, and Device is the name of the device to create in it. The device gets routes only to its networks, and
	// needs no ingress address. Tasks in a Want never have these fields set, so such a device is not repaired.
	Netns, Device string
}

// Port is a published port.
type Port struct {
	Protocol  byte // unix.IPPROTO_TCP, IPPROTO_UDP or IPPROTO_SCTP
	Published uint16
	// At restricts the published port to one node address or to one address family. If At is not a valid prefix, the
	// port is published on all addresses.
	At netip.Prefix
	// Allow lists the allowed clients; all if empty.
	Allow []netip.Prefix
	// HostMode publishes the port on the nodes of the tasks only. Endpoints then lists only this node's tasks. If
	// Endpoints is empty, the port is not published here.
	HostMode bool
	// Endpoints are the endpoints that should get new connections: healthy and not draining.
	Endpoints []Endpoint
	// Distant are the healthy endpoints that get connections only from nodes nearer to them. They are used only for
	// diagnosis.
	Distant []Endpoint
	// OnDemand, if set, is the ID of the service to scale up when a connection arrives. While there is
	// no endpoint, connections are held instead of refused, and Config.Wake is called.
	OnDemand string
	// Sticky sends all connections of a client address to the same endpoint, on every node.
	Sticky bool
}

// Endpoint is where a task listens. An invalid address means that the task has no address in that family.
type Endpoint struct {
	Addr4, Addr6 netip.AddrPort
}
