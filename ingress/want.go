package ingress

import (
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/sharded"
)

// Want is everything the node's kernel should hold. It is always whole, never
// a difference, and is not changed once handed over.
type Want struct {
	// Self is this node. Its Tasks are not used.
	Self Node
	// Nodes are the other nodes. Those that are down are left out; those
	// without tasks are not, because clients come in by them.
	Nodes []Node
	// Tasks are the tasks on this node that have a network namespace.
	Tasks []Task
	// Ports are all published ports of the cluster, those without an endpoint included.
	Ports []Port
	// Own are ports on which this node itself listens for the cluster. They are
	// never published, whatever Ports say.
	Own []Listener
	// Networks are all networks of the cluster. They do not overlap.
	Networks []Network
	// Services are all services of the cluster that have virtual addresses, once
	// for each network that they are in, by any key. No two have an address in common,
	// neither their own nor an endpoint's. What the map shares with that of the Want
	// before is not looked at.
	Services sharded.Map[Service]
	// Guards are for tasks here, also such as are not attached yet.
	Guards []Guard
	// Port is the UDP port of VXLAN, the same on all nodes; Config.Port if zero.
	Port uint16
	// EncryptedPort is the UDP port of WireGuard, the same on all nodes.
	EncryptedPort uint16
	// Index is the index of the cluster state that this was computed from. It
	// is reported once the kernel holds all of this.
	Index uint64
}

// Listener is a port on which a process listens.
type Listener struct {
	Protocol byte // unix.IPPROTO_TCP or IPPROTO_UDP
	Port     uint16
}

// Node is a node of the cluster as the data plane sees it.
type Node struct {
	ID string
	// Index is unique to the node, 1 to MaxNodeIndex. The node's tunnel
	// address, MAC, mark and routing table derive from it.
	Index uint32
	// Underlay is the address that VXLAN frames are sent to. All nodes of a
	// cluster have it in the same family.
	Underlay netip.Addr
	// Addrs are further addresses of the node, if known. A client that calls
	// from one of them, and through another node reaches a task of its own
	// node, is masqueraded, as is one that calls from Underlay.
	Addrs []netip.Addr
	// Found are those of Underlay and Addrs at which managers found the node itself. What
	// tasks send there goes to it by the tunnel; what they send to others that it names
	// may be for another machine.
	Found []netip.Addr
	// Key is the public key of its WireGuard. Without one it is not reached in
	// encrypted networks.
	Key wireguard.Key
	// PathMTU is the largest packet that reaches it by the device Overlay, in bytes; 0 if
	// that is the device's MTU. The plane finds it out, and overwrites what is here.
	PathMTU int
	// Attachments are those of the tasks on the node.
	Attachments []Attachment
}

// Network is where addresses of tasks come from.
type Network struct {
	ID string
	// Name is what people call it.
	Name string
	// Subnets are its prefixes, IPv4 and IPv6.
	Subnets []netip.Prefix
	// Ingress says that published ports lead into the network. Its addresses are
	// for nothing else: tasks do not reach each other by them.
	Ingress bool
	// Internal says that the network leads nowhere but to its own tasks.
	Internal bool
	// HostAccess says that its tasks may call all ports of their own node.
	HostAccess bool
	// MTU is the size of the largest packet that tasks send in the network, in
	// bytes; what their device takes if zero or larger. That of Ingress is also for
	// what they send outside, as their answers to clients are.
	MTU int
	// Encrypted says that nodes send each other nothing of it in plain text. Where
	// published ports lead into an encrypted network, all networks are.
	Encrypted bool
}

// Service is a service in one of its networks.
type Service struct {
	// Network is its id.
	Network string
	// Virtual are the service's own addresses there, IPv4 and IPv6, with those
	// that it had before and is still called by. A connection to one goes to an
	// endpoint of the same family.
	Virtual []netip.Addr
	// Endpoints are the addresses there of those tasks that should get new
	// connections: IPv4 and IPv6, in any order. Without any the service refuses.
	Endpoints []netip.Addr
	// OnDemand is as in Port.
	OnDemand string
}

// Guard says who may call tasks on this node in one network, where that is not
// everybody there.
type Guard struct {
	// Tasks are their addresses in that network.
	Tasks []netip.Addr
	// Callers are who may. Without any nobody begins to, and who does already goes on.
	Callers []Caller
}

// Caller is who may call a guarded task.
type Caller struct {
	From []netip.Prefix
	// To is what they may call; all if zero.
	To Listener
}

// Attachment is what a task, or the tasks of a node, have in one network.
type Attachment struct {
	// Network is its id.
	Network string
	Addrs   []netip.Addr
}

// Task is a task on this node.
type Task struct {
	ID string
	// Attachments are its networks, that of published ports first: at most one
	// IPv4 and one IPv6 address in each. All are on its one device.
	Attachments []Attachment
	// Ports are those on which it answers published ports, also while it gets no
	// new connections: other nodes may not have heard of that yet.
	Ports []Listener
}

// addrs returns the task's addresses in all networks.
func (t Task) addrs() []netip.Addr { return allAddrs(t.Attachments) }

// taskAddrs returns the addresses of the node's tasks in all networks.
func (n Node) taskAddrs() []netip.Addr { return allAddrs(n.Attachments) }

func allAddrs(attachments []Attachment) (addrs []netip.Addr) {
	for _, a := range attachments {
		addrs = append(addrs, a.Addrs...)
	}
	return addrs
}

// subnets returns the prefixes of all networks.
func (w *Want) subnets() (prefixes []netip.Prefix) {
	for _, n := range w.Networks {
		prefixes = append(prefixes, n.Subnets...)
	}
	return prefixes
}

// Port is a published port.
type Port struct {
	Protocol  byte // unix.IPPROTO_TCP, IPPROTO_UDP or IPPROTO_SCTP
	Published uint16
	// At are the node's addresses that it answers on: one, or all of a family. All
	// if not valid.
	At netip.Prefix
	// Allow are the clients that it answers; all if empty.
	Allow []netip.Prefix
	// HostMode publishes the port on the nodes of the tasks only. Endpoints
	// are then those on this node; without any, the port is not published here.
	HostMode bool
	// Endpoints are those that should get new connections: healthy and not draining.
	Endpoints []Endpoint
	// OnDemand, if set, is the id of a service that a connection starts: while there
	// is no endpoint, connections are held and not refused, and Config.Wake is called.
	OnDemand string
}

// Endpoint is where a task listens. An address that is not valid is one that
// the task does not have.
type Endpoint struct {
	Addr4, Addr6 netip.AddrPort
}

// sound returns the Want without the nodes that no kernel state can be made of,
// and says which: one node's bad claim costs that node alone.
func (w *Want) sound() (*Want, []error) {
	var bad []error
	s := *w
	s.Nodes = nil
	seen := map[uint32]string{w.Self.Index: w.Self.ID}
	for _, n := range w.Nodes {
		if err := w.check(n); err != nil {
			bad = append(bad, err)
			continue
		}
		if other, ok := seen[n.Index]; ok {
			bad = append(bad, fmt.Errorf("nodes %s and %s both have index %d: %w", other, n.ID, n.Index, errdefs.ErrInvalidArgument))
			continue
		}
		seen[n.Index] = n.ID
		s.Nodes = append(s.Nodes, n)
	}
	if len(bad) == 0 {
		return w, nil
	}
	return &s, bad
}

// check refuses a node that cannot be one.
func (w *Want) check(n Node) error {
	switch {
	case n.Index < 1 || n.Index > MaxNodeIndex:
		return fmt.Errorf("node %s: index %d is not in 1 to %d: %w", n.ID, n.Index, MaxNodeIndex, errdefs.ErrInvalidArgument)
	case !n.Underlay.IsValid():
		return fmt.Errorf("node %s: no data-path address: %w", n.ID, errdefs.ErrInvalidArgument)
	case n.Underlay.Unmap().Is4() != w.Self.Underlay.Unmap().Is4():
		return fmt.Errorf("node %s: data-path address %s is of another family than this node's %s: %w",
			n.ID, n.Underlay, w.Self.Underlay, errdefs.ErrInvalidArgument)
	}
	return nil
}

// validate says what no kernel state can be made of.
func (w *Want) validate() error {
	if err := w.check(w.Self); err != nil {
		return err
	}
	for _, p := range w.Ports {
		if !canPublish(p.Protocol) {
			return fmt.Errorf("published port %d: protocol %d is not TCP, UDP or SCTP: %w", p.Published, p.Protocol, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// canPublish reports whether ports of the IP protocol can be published.
func canPublish(protocol byte) bool {
	return protocol == unix.IPPROTO_TCP || protocol == unix.IPPROTO_UDP || protocol == unix.IPPROTO_SCTP
}
