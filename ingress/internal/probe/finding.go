package probe

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
)

// Fault is a kind of [Finding].
type Fault int

// The faults that callers distinguish.
const (
	// OtherFault is any other problem. Only the finding's text describes it.
	OtherFault Fault = iota
	// TunnelSilent is a node that does not respond through a tunnel.
	TunnelSilent
	// PathNarrow is a node that responds only to small packets.
	PathNarrow
	// ForwardDropped is a firewall rule that drops the packets this node forwards.
	ForwardDropped
	// PortShadowed is a published port that the host itself listens on.
	PortShadowed
)

// Finding is one problem with a node's network.
type Finding struct {
	Fault Fault
	// Text is a one-line, human-readable description.
	Text string
	// NodeID is the other affected node, if any.
	NodeID string
	// Ports are the affected ports, such as "4789/udp".
	Ports []string
}

// Error returns the text.
func (f *Finding) Error() string { return f.Text }

// appendError adds err to a list of findings unless it is nil.
func appendError(list []Finding, err error) []Finding {
	if f, ok := errors.AsType[*Finding](err); ok {
		return append(list, *f)
	}
	if err != nil {
		return append(list, Finding{Text: err.Error()})
	}
	return list
}

// tunnelFinding returns the finding that a node does not respond on a UDP port.
func tunnelFinding(n desired.Node, port uint16, text string) Finding {
	return Finding{Fault: TunnelSilent, Text: text, NodeID: n.ID, Ports: []string{desired.PortKey{Protocol: unix.IPPROTO_UDP, Port: port}.String()}}
}
