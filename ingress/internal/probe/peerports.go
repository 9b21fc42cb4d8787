package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/text"
)

const (
	maxPeerPorts = 24
	// peerPortRounds is the number of rounds between two probes of a port. With a round every 5 s, the probes of ports 80
	// and 443 together stay below the rate that "ufw limit" allows.
	peerPortRounds = 4
	// peerPortFailures is the number of consecutive failures, one a round, after which a port is reported.
	peerPortFailures = 5
	// maxBackoffShift limits the rounds between two probes of a port that was never open, as a power of two. A firewall
	// may log each of these probes.
	maxBackoffShift = 7
)

// connector sends a SYN, as sendSYN does.
type connector func(netip.AddrPort) (isOpen bool, err error)

// PeerPorts detects the ports of another node that have stopped accepting connections. A node's own probes do not cross
// its uplink, so they miss security groups and the rules for that device. The zero value is ready to use.
type PeerPorts struct {
	peerID string
	ports  map[uint16]*peerPort
}

// peerPort summarizes the probes of one port.
type peerPort struct {
	wasOpen  bool
	failures int
	// isClosedElsewhere is set if other nodes have closed this port of the proxy too, for example to all but a CDN.
	isClosedElsewhere bool
	// delay is the number of rounds until the next probe.
	delay int
}

// Check runs one round from the network namespace netns, and returns a [*Finding] or nil. It skips a node whose tunnel
// is down, because that node may be rebooting. It also skips a port that has a task behind this node's firewall if
// that firewall drops it, because the other node may forward the probe to that task. Calls must not overlap.
func (p *PeerPorts) Check(ctx context.Context, netns string, w *desired.Want, own *Forwarding, isDown func(nodeID string) bool) error {
	isDropped := func(port string) bool { return own.Drops(port, w.Self.Underlay.Unmap().Is6()) }
	return p.check(w, isDropped, isDown, func(to netip.AddrPort) (isOpen bool, err error) {
		err = namespace.In(netns, func() (err error) {
			isOpen, err = sendSYN(ctx, to)
			return err
		})
		return isOpen, err
	})
}

func (p *PeerPorts) check(w *desired.Want, isDropped func(port string) bool, isDown func(nodeID string) bool, connect connector) error {
	peer := successor(w)
	if peer == nil {
		return nil
	}
	if peer.ID != p.peerID {
		*p = PeerPorts{peerID: peer.ID, ports: make(map[uint16]*peerPort)}
	}
	published := publicPorts(w)
	numbers := slices.Sorted(maps.Keys(published))
	numbers = numbers[:min(len(numbers), maxPeerPorts)]
	maps.DeleteFunc(p.ports, func(number uint16, _ *peerPort) bool { return !slices.Contains(numbers, number) })

	var probing sync.WaitGroup
	for _, number := range numbers {
		port := cmp.Or(p.ports[number], &peerPort{})
		p.ports[number] = port
		service := published[number]
		port.delay--
		hasNoTask := service != nil && len(service.Endpoints) == 0
		isBlockedHere := service != nil && isDropped(tcpPort(number)) && desired.HasLocalTask(w, *service)
		if isDown(peer.ID) || hasNoTask || isBlockedHere {
			*port = peerPort{wasOpen: port.wasOpen, isClosedElsewhere: port.isClosedElsewhere}
		} else if port.delay <= 0 {
			probing.Go(func() {
				port.probe(connect, netip.AddrPortFrom(peer.Underlay.Unmap(), number), service)
				if service == nil && port.hasClosed() {
					port.compare(connect, number, otherNodes(w, peer, isDown))
				}
			})
		}
	}
	probing.Wait()

	var closed []string
	for _, number := range numbers {
		if port := p.ports[number]; port.hasClosed() && !port.isClosedElsewhere {
			closed = append(closed, tcpPort(number))
		}
	}
	if len(closed) == 0 {
		return nil
	}
	return &Finding{
		Fault: PortUnreachable, NodeID: peer.ID, Ports: closed,
		Text: fmt.Sprintf("node %s has stopped accepting connections from this node on %s", describeNode(*peer), text.List(closed, 5)),
	}
}

func tcpPort(number uint16) string {
	return desired.PortKey{Protocol: unix.IPPROTO_TCP, Port: number}.String()
}

// hasClosed is false for a port that was never open, which is closed on purpose.
func (p *peerPort) hasClosed() bool { return p.wasOpen && p.failures >= peerPortFailures }

// probe tests a port and schedules its next probe. service is nil for a port of the proxy.
func (p *peerPort) probe(connect connector, to netip.AddrPort, service *desired.Port) {
	isOpen, err := connect(to)
	p.delay = peerPortRounds
	switch {
	case isOpen:
		*p = peerPort{wasOpen: true, delay: p.delay}
	case err != nil && !errors.Is(err, os.ErrDeadlineExceeded): // the SYN was not sent
	case !p.wasOpen:
		p.delay = 1 << min(p.failures, maxBackoffShift)
		p.failures++
	case p.hasClosed():
	case service != nil && !allTasksAccept(connect, service, to.Addr().Is4()):
		p.failures = 0
	default:
		p.failures++
		if !p.hasClosed() {
			p.delay = 1
		}
	}
}

// compare probes the same port of other nodes. Without any, the last result stays.
func (p *peerPort) compare(connect connector, number uint16, others []netip.Addr) {
	if len(others) == 0 {
		return
	}
	var isOpenElsewhere atomic.Bool
	var probing sync.WaitGroup
	for _, addr := range others {
		probing.Go(func() {
			if isOpen, _ := connect(netip.AddrPortFrom(addr, number)); isOpen {
				isOpenElsewhere.Store(true)
			}
		})
	}
	probing.Wait()
	p.isClosedElsewhere = !isOpenElsewhere.Load()
}

// otherNodes returns the addresses of a few nodes to compare a peer with.
func otherNodes(w *desired.Want, peer *desired.Node, isDown func(nodeID string) bool) (addrs []netip.Addr) {
	const maxCompared = 3
	for _, n := range w.Nodes {
		if n.ID != peer.ID && !n.NoInbound && !isDown(n.ID) && len(addrs) < maxCompared {
			addrs = append(addrs, n.Underlay.Unmap())
		}
	}
	return addrs
}

// allTasksAccept probes the tasks of a port directly. Any of them may have received the probe of the port.
func allTasksAccept(connect connector, service *desired.Port, isIPv4 bool) bool {
	for _, e := range slices.Concat(service.Endpoints, service.Distant) {
		task := e.Addr6
		if isIPv4 {
			task = e.Addr4
		}
		if isOpen, _ := connect(task); !isOpen {
			return false
		}
	}
	return true
}

// successor returns the node with the next index in a ring, or nil. Each node thus probes one other node. Older versions
// are skipped, because they would count a probe as a turn of the round robin.
func successor(w *desired.Want) (next *desired.Node) {
	distance := func(n *desired.Node) uint32 { return n.Index - w.Self.Index } // it wraps around
	for i := range w.Nodes {
		n := &w.Nodes[i]
		if n.NoInbound || n.Legacy {
			continue
		}
		if next == nil || distance(n) < distance(next) {
			next = n
		}
	}
	return next
}

// publicPorts returns the TCP ports that every node opens for all clients. Those of the proxy have the value nil. It omits
// the services that scale to zero, because a probe would keep them awake.
func publicPorts(w *desired.Want) map[uint16]*desired.Port {
	ports := make(map[uint16]*desired.Port)
	if w.Proxy {
		ports[80], ports[443] = nil, nil
	}
	for i, p := range w.Ports {
		isRestricted := p.HostMode || p.At.IsValid() || len(p.Allow) > 0
		switch {
		case p.Protocol != unix.IPPROTO_TCP:
		case isRestricted || p.OnDemand != "":
			delete(ports, p.Published)
		default:
			ports[p.Published] = &w.Ports[i]
		}
	}
	return ports
}
