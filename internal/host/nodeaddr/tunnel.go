package nodeaddr

import "net/netip"

// WireGuardBits is the prefix length of the nodes' address range inside WireGuard.
const WireGuardBits = 17

// WireGuard returns the address inside WireGuard of the node with the given index, in 240.109.0.0/17.
func WireGuard(index uint32) netip.Addr {
	return netip.AddrFrom4([4]byte{240, 109, byte(index >> 8), byte(index)})
}

// IsTunneled reports whether a control address, HOST:PORT, is inside WireGuard. Such an address identifies a worker
// with no inbound port.
func IsTunneled(controlAddr string) bool {
	a, err := netip.ParseAddrPort(controlAddr)
	return err == nil && netip.PrefixFrom(WireGuard(0), WireGuardBits).Contains(a.Addr())
}
