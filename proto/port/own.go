package port

import (
	"slices"
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Wireguard is the UDP port on which nodes take what others have encrypted. Kernels
// take none of their clients' ports from there, which begin at 32768, and neither
// WireGuard's own users nor other container networks have it (51820, 51821, 51871).
const Wireguard = 7947

// maxHTTPPorts is for the dashboard and the metrics. A node that claims more would
// keep services from publishing them.
const maxHTTPPorts = 2

// OfNode returns the ports on which the node says that it listens for the
// cluster, each once, ordered. What is no address with a port says nothing.
func OfNode(n *clusterpb.Node) []Key {
	var own []Key
	for _, addr := range []string{n.GetDescription().GetControlAddr(), n.GetRaftAddr()} {
		if number, ok := numberOf(addr); ok {
			own = append(own, TCP(number))
		}
	}
	if number, ok := numberOf(n.GetDescription().GetGossipAddr()); ok {
		own = append(own, TCP(number), UDP(number))
	}
	http := n.GetDescription().GetHttpPorts()
	for _, number := range http[:min(len(http), maxHTTPPorts)] {
		own = append(own, TCP(number))
	}
	if len(n.GetDescription().GetWireguardKey()) > 0 {
		own = append(own, UDP(Wireguard))
	}
	slices.SortFunc(own, Key.Compare)
	return slices.Compact(own)
}

func numberOf(addr string) (number uint32, ok bool) {
	n, err := strconv.ParseUint(addr[strings.LastIndex(addr, ":")+1:], 10, 16)
	return uint32(n), err == nil && n > 0
}
