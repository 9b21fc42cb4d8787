package network

import (
	"net/netip"
)

// The first SharedHosts addresses of an ingress network are shared by all nodes. In a larger network, the shared
// addresses are followed by one block of BlockHosts addresses for each node index. Other nodes have a single route
// for each block, so they need no update when a task gets an address in a block.
const (
	SharedHosts = 1 << 16
	BlockHosts  = 1 << blockBits
	blockBits   = 8
)

// Block returns the first host number of a node's block. ok is false if the network is too small to have that block.
func (h Hosts) Block(nodeIndex uint32) (first uint32, ok bool) {
	first = SharedHosts + (nodeIndex-1)*BlockHosts
	return first, nodeIndex > 0 && first+BlockHosts-1 <= h.Last
}

// BlockPrefixes returns the prefixes of a node's block, IPv4 then IPv6, or nil.
func (h Hosts) BlockPrefixes(nodeIndex uint32) (prefixes []string) {
	if first, ok := h.Block(nodeIndex); ok {
		for _, a := range h.At(first) {
			prefixes = append(prefixes, netip.PrefixFrom(a, a.BitLen()-blockBits).String())
		}
	}
	return prefixes
}

// BlockOwner returns the index of the node whose block contains the address, or 0.
func (h Hosts) BlockOwner(addr string) (nodeIndex uint32) {
	if h.Last < SharedHosts {
		return 0
	}
	a, _ := netip.ParseAddr(addr)
	if n, ok := h.Number(a); ok && n >= SharedHosts {
		return (n-SharedHosts)/BlockHosts + 1
	}
	return 0
}
