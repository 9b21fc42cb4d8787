package cluster

import (
	"context"
	"net"
	"net/netip"

	"github.com/muster/muster/cli/daemon/node"
	"github.com/muster/muster/ingress/traffic"
)

// traffic implements node.Machine's Traffic by what SetConnections was told.
func (k *Kernel) traffic(_ context.Context, addrs []netip.Addr) (map[netip.Addr]traffic.Traffic, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	found := make(map[netip.Addr]traffic.Traffic)
	for _, a := range addrs {
		if n := k.conns[a]; n > 0 {
			found[a] = traffic.Traffic{Connections: n}
		}
	}
	return found, nil
}

// Knock is a client's first packet to a published port of the node. It reports whether
// the node holds it, and then has told the managers.
func Knock(ctx context.Context, n *Node, published uint16) (held bool, err error) {
	n.Kernel.mu.Lock()
	ports := n.Kernel.holds.Ports
	n.Kernel.mu.Unlock()
	for _, p := range ports {
		if p.Published == published && p.OnDemand != "" && len(p.Endpoints) == 0 {
			return true, node.Wake(ctx, n.current().node, []string{p.OnDemand})
		}
	}
	return false, nil
}

// Listen opens a port of the node's machine for a server of the test, until its daemon ends.
func Listen(n *Node, port uint16) (l net.Listener, addr string, err error) {
	addr = netip.AddrPortFrom(n.addr, port).String()
	l, err = n.current().host.Listen(addr)
	return l, addr, err
}
