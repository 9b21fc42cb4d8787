package ingress

import (
	"net/netip"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
)

// Want is the desired state of the node's kernel: this node and the others, the local tasks and
// their network policies, and the cluster's networks, published ports and services. It is always
// complete, never a delta, and is not modified after it is handed over. [desired.Want] documents
// the fields.
type Want = desired.Want

// The parts of a [Want].
type (
	// Node is a node of the cluster: its index, its addresses, its WireGuard key and the addresses
	// of its tasks.
	Node = desired.Node
	// Network is a network that tasks get their addresses from.
	Network = desired.Network
	// Service is a service in one of its networks: its VIPs and their endpoints.
	Service = desired.Service
	// VirtualPort is a port of a VIP. Connections to it are translated to the ports of its endpoints.
	VirtualPort = desired.VirtualPort
	// Task is a task on this node, with its attachments and the targets of its published ports.
	Task = desired.Task
	// Attachment holds the addresses of a task, or of a node's tasks, in one network.
	Attachment = desired.Attachment
	// Port is a published port with its endpoints.
	Port = desired.Port
	// Endpoint is where a task listens. An invalid address means that the task has no address in that family.
	Endpoint = desired.Endpoint
	// Listener is a port on which a process listens.
	Listener = desired.Listener
	// Target is the address and port of a server.
	Target = desired.Target
	// Unknown lists the addresses that a stale node has not received.
	Unknown = desired.Unknown
	// Guard is the network policy for local tasks in one network. It exists only if access is
	// restricted.
	Guard = desired.Guard
	// Caller is a client that a network policy allows to connect.
	Caller = desired.Caller
)

// The names and numbers that the data plane reserves in the kernel. Nothing else on the node may
// use them; DESIGN.md lists them for administrators.
const (
	// Overlay is the name of the VXLAN device that carries the traffic of published ports to other nodes.
	// EncryptedOverlay is the device for encrypted networks when only some networks are encrypted.
	Overlay          = reserved.Overlay
	EncryptedOverlay = reserved.EncryptedOverlay
	// TaskLinkPrefix is the name prefix of the host end of every task's veth.
	TaskLinkPrefix = reserved.TaskLinkPrefix
	// MaxNodeIndex is the largest index a node can have.
	MaxNodeIndex = reserved.MaxNodeIndex

	// DefaultVNI and DefaultPort are the VXLAN network identifier and UDP port.
	DefaultVNI  = reserved.DefaultVNI
	DefaultPort = reserved.DefaultPort
)

// TunnelPrefixes returns the prefixes of the source addresses that a node's own processes use to reach tasks on other
// nodes.
func TunnelPrefixes() []netip.Prefix { return reserved.TunnelRanges() }
