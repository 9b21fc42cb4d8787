package ruleset

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/muster/muster/internal/cidr"
)

// PutPort publishes a port. Connections to it are balanced across the endpoints, or rejected immediately if there are
// no endpoints. Endpoints must be of the table's family. They are assigned to round-robin slots in the given order.
func (t *Table) PutPort(proto byte, published uint16, endpoints []netip.AddrPort) {
	key := portKey(proto, published)
	if len(endpoints) == 0 {
		t.put(Empty, key, "")
		return
	}
	chain := balancerName(len(endpoints), published)
	if t.Chains[chain] == nil {
		t.Chains[chain] = balancer(familyOf(t.Family), len(endpoints))
	}
	t.put(Ports, key, chain)
	putRotation(t, rotation{Endpoints, key, 0}, endpoints, endpointBytes)
}

func endpointBytes(e netip.AddrPort) string { return string(e.Addr().AsSlice()) + portBytes(e.Port()) }

// PutOrigin marks connections whose frames come from the MAC address.
func (t *Table) PutOrigin(mac net.HardwareAddr, mark uint32) {
	t.put(Origin, string(mac), string(native(mark)))
}

// PutPeer allows an IP address to send VXLAN frames, and assigns that IP address to the node with the given MAC
// address.
func (t *Table) PutPeer(mac net.HardwareAddr, a netip.Addr) {
	t.put(Peers, string(a.AsSlice()), "")
	t.PutHome(mac, a)
}

// PutHairpin masquerades connections from the client to the task.
func (t *Table) PutHairpin(client, task netip.Addr) {
	t.put(Hairpin, string(client.AsSlice())+string(task.AsSlice()), "")
}

// PutSubnet registers the prefix as a source of task addresses. Prefixes must not overlap.
func (t *Table) PutSubnet(p netip.Prefix) { t.putRange(Subnets, p) }

func (t *Table) putRange(set string, p netip.Prefix) {
	s := t.Sets[set].Elements
	s[Element{Key: string(p.Masked().Addr().AsSlice())}] = ""
	if end := cidr.Last(p).Next(); end.IsValid() {
		s[Element{Key: string(end.AsSlice()), End: true}] = ""
	}
}

// PutConfined blocks external traffic from a local task address.
func (t *Table) PutConfined(a netip.Addr) { t.put(Confined, string(a.AsSlice()), "") }

// PutTarget allows connections from other nodes to a task's port.
func (t *Table) PutTarget(proto byte, at netip.AddrPort) {
	t.put(Targets, string(at.Addr().AsSlice())+portKey(proto, at.Port()), "")
}

// PutHome records that a task or node address belongs to the node with the MAC address. Packets with that source
// address from any other node are treated as spoofed.
func (t *Table) PutHome(mac net.HardwareAddr, a netip.Addr) { t.put(Homes, senderKey(mac, a), "") }

// senderKey returns a key of Homes or Blocks. The MAC address is padded to two registers.
func senderKey(mac net.HardwareAddr, a netip.Addr) string {
	return string(mac) + "\x00\x00" + string(a.AsSlice())
}

// PutMachine routes traffic from tasks to another node's host address through that node's tunnel. If several nodes
// share an address, such as a bridge address, the node that was added first gets the traffic.
func (t *Table) PutMachine(a netip.Addr, mark uint32) {
	if _, taken := t.Sets[Machines].Elements[Element{Key: string(a.AsSlice())}]; !taken {
		t.put(Machines, string(a.AsSlice()), string(native(mark)))
	}
}

// PutTogether allows traffic from the first prefix to the second. The prefixes of different calls
// must not overlap.
func (t *Table) PutTogether(from, to netip.Prefix) {
	e := Element{
		Key:  string(from.Masked().Addr().AsSlice()) + string(to.Masked().Addr().AsSlice()),
		Last: string(cidr.Last(from).AsSlice()) + string(cidr.Last(to).AsSlice()),
	}
	t.Sets[Together].Elements[e] = ""
}

func (t *Table) put(set, key, value string) { t.Sets[set].Elements[Element{Key: key}] = value }

// portKey encodes the key protocol . port. Each part of a concatenation is padded to four bytes.
func portKey(proto byte, port uint16) string {
	return string([]byte{proto, 0, 0, 0}) + portBytes(port)
}

func portBytes(p uint16) string {
	b := make([]byte, 4)
	binary.BigEndian.PutUint16(b, p)
	return string(b)
}

// PutBlock allows the node with the MAC address to send from a block of 256 source addresses. The "first" argument is
// the lowest address of the block.
func PutBlock(t *Table, mac net.HardwareAddr, first netip.Addr) {
	t.put(Blocks, senderKey(mac, first), "")
}
