package ingress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/hostfw"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/listeners"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/namespace"
)

// Finding is one problem with a node's network. It has a [Fault] and a one-line text, names the
// other node and the ports that are affected, and implements error.
type Finding = probe.Finding

// Fault is a kind of [Finding].
type Fault = probe.Fault

// The faults that callers distinguish.
const (
	// OtherFault is any other problem. Only the finding's text describes it.
	OtherFault = probe.OtherFault
	// TunnelSilent is a node that does not respond through a tunnel.
	TunnelSilent = probe.TunnelSilent
	// PathNarrow is a node that responds only to small packets.
	PathNarrow = probe.PathNarrow
	// ForwardDropped is a firewall rule that drops the packets this node forwards.
	ForwardDropped = probe.ForwardDropped
	// PortShadowed is a published port that the host itself listens on.
	PortShadowed = probe.PortShadowed
	// BehindNAT is a tunnel that fails because of address translation.
	BehindNAT = probe.BehindNAT
	// FamilyMismatch is a node whose data-path address is in the other address family.
	FamilyMismatch = probe.FamilyMismatch
	// PeerUnreachable is a node that responds neither through a tunnel nor outside it.
	PeerUnreachable = probe.PeerUnreachable
	// NotListening is a task that listens on a published port, but on localhost or in the wrong address family.
	NotListening = probe.NotListening
	// PacketLoss is heavy loss on one path, or on all paths of this node.
	PacketLoss = probe.PacketLoss
	// PortDropped is a new firewall rule that drops the connections to some published ports.
	PortDropped = probe.PortDropped
	// PortUnreachable is another node that has stopped accepting connections to routes or published ports.
	PortUnreachable = probe.PortUnreachable
)

// Probe tests the paths that requests take and lists the problems in human-readable form. It finds
// nodes that do not respond through the tunnel or drop full-size packets, remote tasks that accept
// no connections, devices that do not forward, and third-party rules that drop forwarded packets.
// It makes no lasting changes. It takes a few seconds if a probe gets no response.
func (p *Plane) Probe(ctx context.Context) []Finding {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	return append(p.prober(w).Run(ctx), p.networkdFindings()...)
}

func (p *Plane) networkdFindings() []Finding {
	if !p.lostRules.Load() {
		return nil
	}
	return probe.Networkd(os.DirFS("/"))
}

// prober returns a prober for the paths of w.
func (p *Plane) prober(w *Want) probe.Prober {
	return probe.Prober{
		Netns: p.cfg.Netns, Want: desired.WithoutDown(w), Port: p.cfg.Port, VNI: p.cfg.VNI, Forwarding: &p.forwarding, SilentPeers: p.encryption.Silent,
		MTU: func() int { return int(p.mtu.Load()) }, Limits: p.pathLimits(),
	}
}

// Trace diagnoses the connections of this node's tasks.
type Trace struct{ Plane *Plane }

// inTask calls f in the network namespace of a task. It validates taskID, because the ID comes from an external caller
// and becomes part of a path.
func (t Trace) inTask(taskID string, f func() error) error {
	path := t.Plane.cfg.netns(taskID)
	if filepath.Base(taskID) != taskID || !namespace.Is(path) {
		return fmt.Errorf("no task %q is attached here: %w", taskID, errdefs.ErrNotFound)
	}
	return namespace.In(path, f)
}

// Connect tests whether a task can connect to an address, and returns the error if the connection fails. For UDP it
// sends an empty datagram, and nil means that the datagram was not rejected.
func (t Trace) Connect(ctx context.Context, taskID string, protocol uint8, to netip.AddrPort) error {
	return t.inTask(taskID, func() error { return probe.Connect(ctx, protocol, to) })
}

// Ways lists, in human-readable form, the problems with the tunnels to the given nodes, and the
// third-party rules that drop forwarded packets.
func (t Trace) Ways(ctx context.Context, nodeIDs []string) (lines []string) {
	w := t.Plane.want.Load()
	if w == nil {
		return []string{"the data plane of this node has not received its desired state yet"}
	}
	for _, f := range t.Plane.prober(withNodes(w, nodeIDs)).Paths(ctx) {
		lines = append(lines, f.Text)
	}
	return lines
}

// Tunnels returns no findings if at least one of the nodes responds through the tunnel that carries published ports.
// Otherwise it returns the cause for each node, within 4 s. It returns Unavailable while there is no such tunnel.
func (t Trace) Tunnels(ctx context.Context, nodeIDs []string) ([]Finding, error) {
	w := t.Plane.want.Load()
	if w == nil {
		return nil, probe.ErrNoTunnel
	}
	return t.Plane.prober(withNodes(w, nodeIDs)).AnyTunnel(ctx)
}

// withNodes returns the Want with only the given peers.
func withNodes(w *Want, nodeIDs []string) *Want {
	isOther := func(n Node) bool { return !slices.Contains(nodeIDs, n.ID) }
	some := *w
	some.Nodes = slices.DeleteFunc(slices.Clone(w.Nodes), isOther)
	some.OtherFamily = slices.DeleteFunc(slices.Clone(w.OtherFamily), isOther)
	return &some
}

// Obstructed reports the third-party rules that drop the packets this node forwards, or returns
// nil. It sends test packets only if such rules exist and have changed since the last probe. It also reports the
// rules that close the port of a route.
func (p *Plane) Obstructed(context.Context) error {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	prober := p.prober(w)
	return errors.Join(prober.Firewall(), prober.RoutePorts())
}

// Bridge is a bridge network with external access, and one of its containers.
type Bridge = probe.Bridge

// BridgeProbe detects third-party rules that drop the traffic of bridge networks, in the process's network namespace.
// The zero value is ready to use.
type BridgeProbe struct {
	once  sync.Once
	state *probe.Forwarding // a pointer keeps BridgeProbe comparable, as it was released
}

func (p *BridgeProbe) forwarding() *probe.Forwarding {
	p.once.Do(func() { p.state = new(probe.Forwarding) })
	return p.state
}

// Obstructed is like [Plane.Obstructed] for the bridges. If there are no bridges, it tests whether a new bridge would
// work.
func (p *BridgeProbe) Obstructed(bridges []Bridge) error { return p.forwarding().Bridges(bridges) }

// Forget makes the next call of Obstructed send test packets, even if no rule has changed.
func (p *BridgeProbe) Forget() { p.forwarding().Forget() }

// Diverted reports the routes and routing rules of other programs that take the traffic of tasks, or of the bridges'
// containers. It uses the network namespace of the calling thread.
func Diverted(bridges []Bridge) error { return probe.Diverted(bridges) }

// OpenPort returns the shell command lines that make the host's firewalls accept traffic from an address to a port.
// It returns none if no firewall drops input by default. protocol is "tcp" or "udp".
func OpenPort(from netip.Addr, protocol string, port uint16) []string {
	return probe.OpenPort(new(hostfw.Reader), "", cidr.Host(from.Unmap()), protocol, port)
}

// Shadowed reports the published ports that this host also uses, or returns nil. If the node uses the port
// for cluster traffic, the port is not published on this node. If any other TCP or UDP socket listens on
// the port, new connections go to the tasks instead of that socket.
func (p *Plane) Shadowed(ctx context.Context) error {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	return p.prober(w).Shadowed(ctx)
}

// Conflicts reports which of the given ports would take traffic away from a process on this node if they were
// published. Each result has the form "5353/udp". A port conflicts even if it would be published on only one of the
// process's addresses.
func Conflicts(p *Plane, ports []Port) ([]string, error) {
	local := make(set.Set[netip.Addr])
	err := p.in(func(k *kernel.Handle) error {
		addrs, err := kernel.ListAddrs(k.Netlink, nil)
		for _, a := range addrs {
			local.Add(cidr.FromIPNet(a.IPNet).Addr())
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return listeners.Conflicts(p.cfg.Netns, ports, local)
}

// Silent returns the ports that have no TCP listener in the task's network namespace, as defined by [Plane.Listeners].
func (p *Plane) Silent(ctx context.Context, taskID string, ports []uint16) (silent []uint16, err error) {
	open, err := p.Listeners(ctx, taskID)
	if err != nil {
		return nil, err
	}
	for _, port := range ports {
		if !slices.Contains(open, port) {
			silent = append(silent, port)
		}
	}
	return silent, nil
}

// Listeners returns the TCP ports that have a listener in the task's network namespace. A listener that is bound only to
// loopback does not count, because it is unreachable from outside.
func (p *Plane) Listeners(_ context.Context, taskID string) (ports []uint16, err error) {
	var sockets []netip.AddrPort
	err = namespace.In(p.cfg.netns(taskID), func() (err error) {
		sockets, err = listeners.List(unix.IPPROTO_TCP)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list listening sockets of task %s: %w", taskID, err)
	}
	for _, s := range sockets {
		if !s.Addr().Unmap().IsLoopback() {
			ports = append(ports, s.Port())
		}
	}
	return ports, nil
}

// IPv4Only reports whether a task accepts IPv4 but not IPv6 connections on a TCP port.
func (p *Plane) IPv4Only(taskID string, port uint16) bool {
	v4, v6, err := listeners.Families(p.cfg.netns(taskID), Listener{Protocol: unix.IPPROTO_TCP, Port: port})
	return err == nil && v4 && !v6
}

// Listening returns the addresses on which the task listens on a TCP or UDP port. The unspecified
// address means all of its addresses.
func (t Trace) Listening(_ context.Context, taskID string, protocol uint8, port uint16) (at []netip.Addr, err error) {
	var sockets []netip.AddrPort
	err = t.inTask(taskID, func() (err error) {
		sockets, err = listeners.List(protocol)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list listening sockets of task %s: %w", taskID, err)
	}
	for _, s := range sockets {
		if s.Port() == port {
			at = append(at, s.Addr().Unmap())
		}
	}
	return at, nil
}
