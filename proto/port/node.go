package port

import (
	"slices"
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Wireguard is the UDP port on which nodes receive encrypted traffic. It is below the kernel's
// ephemeral ports, which start at 32768. It also avoids the ports of other WireGuard users and
// container networks (51820, 51821, 51871).
const Wireguard = 7947

// maxHTTPPorts limits the HTTP ports that a node may report: the dashboard, the Engine API, metrics and the
// Kubernetes API. Otherwise a node could report arbitrary ports and prevent services from publishing them.
const maxHTTPPorts = 4

// OfNode returns the ports that the node reports listening on for the cluster, sorted and without
// duplicates. Values that are not an address with a port are ignored.
func OfNode(n *clusterpb.Node) []Key {
	var own []Key
	for _, addr := range []string{n.GetDescription().GetControlAddr(), n.GetRaftAddr(), n.GetDescription().GetKubeAddr()} {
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
