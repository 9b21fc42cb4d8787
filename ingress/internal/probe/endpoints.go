package probe

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
)

const (
	// A round probes endpointBatch endpoints in turn, and as many of those that have failed.
	endpointBatch = 6
	// A node also probes up to peerEndpoints endpoints on each of the watchedPeers nodes that follow it by index.
	watchedPeers, peerEndpoints = 2, 4
	// failedRounds is the number of consecutive failures after which an endpoint is reported.
	failedRounds = 4
	synTimeout   = time.Second
	// discardPort is probed in a task that has no known TCP port. A reset is a response too.
	discardPort = 9
)

// Endpoints detects tasks that do not respond to connection attempts. The zero value is ready to use.
type Endpoints struct {
	want   *desired.Want
	list   []*endpoint
	cursor int
}

// endpoint is a TCP port of a task.
type endpoint struct {
	to netip.AddrPort
	// task is set for a local task, and node for a remote one. published is a port such as "80/tcp", if there is one.
	task, published  string
	node             *desired.Node
	answered, failed int
}

// Check runs one round, and returns a [Finding] for this node and for each peer with failing endpoints. It skips the
// peers whose tunnel is down. Calls must not overlap.
func (e *Endpoints) Check(ctx context.Context, netns string, w *desired.Want, isDown func(nodeID string) bool) error {
	return e.check(w, isDown, func(to netip.AddrPort) error {
		return namespace.In(netns, func() error { return sendSYN(ctx, to) })
	})
}

func (e *Endpoints) check(w *desired.Want, isDown func(nodeID string) bool, send func(netip.AddrPort) error) error {
	if w != e.want {
		e.want, e.list = w, endpointsOf(w, e.list)
	}
	due := slices.DeleteFunc(slices.Clone(e.list), func(p *endpoint) bool { return p.failed == 0 })
	due = due[:min(len(due), endpointBatch)]
	for range min(len(e.list), endpointBatch) {
		if e.cursor = (e.cursor + 1) % len(e.list); !slices.Contains(due, e.list[e.cursor]) {
			due = append(due, e.list[e.cursor])
		}
	}
	var probing sync.WaitGroup
	for _, p := range due {
		if p.node != nil && isDown(p.node.ID) {
			p.failed = 0
			continue
		}
		probing.Go(func() { p.record(send(p.to)) })
	}
	probing.Wait()
	var errs []error
	reported := make(map[*desired.Node]bool)
	for _, p := range e.list {
		if p.failed >= failedRounds && !reported[p.node] {
			reported[p.node], errs = true, append(errs, p.finding())
		}
	}
	return errors.Join(errs...)
}

// record ignores the failures that a deliberate restriction can cause: the host's firewall for its own processes, a
// network policy, and the task's own firewall on a port that it does not serve.
func (p *endpoint) record(err error) {
	timeout, ok := errors.AsType[net.Error](err)
	isLost := ok && timeout.Timeout() || p.node == nil && (errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ECONNREFUSED))
	switch {
	case err == nil:
		p.answered, p.failed = p.answered+1, 0
	case isLost && (p.to.Port() != discardPort || p.answered > 1):
		p.failed++
	default:
		p.failed = 0
	}
}

func (p *endpoint) finding() *Finding {
	f, where := &Finding{Fault: TaskSilent}, fmt.Sprintf("task %s (%s) on this node", p.task, p.to.Addr())
	if p.node != nil {
		f.Fault, f.NodeID, where = OtherFault, p.node.ID, fmt.Sprintf("task %s on node %s", p.to.Addr(), describeNode(*p.node))
	}
	if p.published != "" {
		f.Ports, where = []string{p.published}, where+", published at "+p.published+","
	}
	f.Text = where + " does not respond to connection attempts, for an unknown reason"
	return f
}

// endpointsOf returns one endpoint of each local task, and some of the watched peers. They keep their results from old.
func endpointsOf(w *desired.Want, old []*endpoint) (list []*endpoint) {
	peers := slices.SortedFunc(slices.Values(w.Nodes), func(a, b desired.Node) int { return cmp.Compare(a.Index-w.Self.Index, b.Index-w.Self.Index) })
	byAddr := make(map[netip.Addr]*endpoint)
	for _, n := range peers[:min(len(peers), watchedPeers)] {
		for _, a := range desired.NodeTaskAddrs(n) {
			byAddr[a] = &endpoint{node: &n}
		}
	}
	for _, t := range w.Tasks {
		addrs := desired.TaskAddrs(t)
		if i := slices.IndexFunc(addrs, netip.Addr.Is4); i >= 0 {
			p := &endpoint{task: t.ID, to: netip.AddrPortFrom(addrs[i], discardPort)}
			if j := slices.IndexFunc(t.Ports, func(l desired.Listener) bool { return l.Protocol == unix.IPPROTO_TCP }); j >= 0 {
				p.to = netip.AddrPortFrom(addrs[i], t.Ports[j].Port)
			}
			byAddr[addrs[i]], list = p, append(list, p)
		}
	}
	taken := make(map[*desired.Node]int)
	for _, port := range w.Ports {
		for _, target := range port.Endpoints {
			// A probe from another node would count as a request, and keep a service from scaling to zero.
			p := byAddr[target.Addr4.Addr()]
			if p == nil || p.published != "" || port.Protocol != unix.IPPROTO_TCP || p.node != nil && (port.OnDemand != "" || taken[p.node] == peerEndpoints) {
				continue
			}
			if p.to, p.published = target.Addr4, desired.KeyOf(port).String(); p.node != nil {
				taken[p.node], list = taken[p.node]+1, append(list, p)
			}
		}
	}
	for _, before := range old {
		if p := byAddr[before.to.Addr()]; p != nil && p.to == before.to && p.task == before.task {
			p.answered, p.failed = before.answered, before.failed
		}
	}
	return list
}

// sendSYN returns nil if an IPv4 address responds to a SYN. No socket has the source port, so the kernel resets the
// half-open connection, and the application never sees it.
func sendSYN(ctx context.Context, to netip.AddrPort) error {
	conn, err := new(net.Dialer).DialContext(ctx, "ip4:tcp", to.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	from, _ := netip.ParseAddr(conn.LocalAddr().String())
	if _, err := conn.Write(firstPacket(unix.IPPROTO_TCP, from, to)[ipv4.HeaderLen:]); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(synTimeout))
	for packet := make([]byte, 64); ; {
		if _, err := conn.Read(packet); err != nil || binary.BigEndian.Uint16(packet[4*(packet[0]&0xf)+2:]) == sourcePort {
			return err
		}
	}
}
