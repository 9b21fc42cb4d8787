package conntrack

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"sync"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/namespace"
)

// flushesIPv6 reports whether the kernel can flush flows by IPv6 address. Some kernels invert the comparison; see
// Filter.queries. The kernel version does not indicate support, because fixes are backported. The probe runs in a
// temporary network namespace, and any error counts as no support.
var flushesIPv6 = sync.OnceValue(func() bool { //nolint:gochecknoglobals // a property of the kernel
	var c *Conn
	err := namespace.Visit(func(func(string) error) (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			c, err = Dial()
		}
		return err
	})
	if err != nil {
		return false
	}
	defer func() { go c.Close() }() // in the background, because Close may wait for unrelated nftables changes
	server := netip.MustParseAddr("2001:db8::1")
	other := server.Next()
	survives := func(called, replying netip.Addr) bool {
		return c.flush(unix.IPPROTO_UDP, called, replying) == nil && errors.Is(c.createProbe(server), unix.EEXIST)
	}
	return c.createProbe(server) == nil && survives(other, other) && survives(other, server) && survives(server, other) &&
		c.flush(unix.IPPROTO_UDP, server, server) == nil && c.createProbe(server) == nil
})

// createProbe creates a UDP flow from an IPv6 address to itself. It returns unix.EEXIST if the flow exists.
func (c *Conn) createProbe(addr netip.Addr) error {
	const lifetimeSeconds = 60
	e := netlink.NewAttributeEncoder()
	e.ByteOrder = binary.BigEndian
	for direction, ports := range map[uint16][2]uint16{attrTupleOriginal: {1, 2}, attrTupleReply: {2, 1}} {
		nested(e, direction, func(e *netlink.AttributeEncoder) {
			nested(e, tupleIP, func(e *netlink.AttributeEncoder) {
				e.Bytes(ipSource6, addr.AsSlice())
				e.Bytes(ipDestination6, addr.AsSlice())
			})
			nested(e, tupleProto, func(e *netlink.AttributeEncoder) {
				e.Uint8(protoNumber, unix.IPPROTO_UDP)
				e.Uint16(protoSourcePort, ports[0])
				e.Uint16(protoDestinationPort, ports[1])
			})
		})
	}
	e.Uint32(attrTimeout, lifetimeSeconds)
	attributes, err := e.Encode()
	if err != nil {
		return err
	}
	return c.execute(messageNew, netlink.Create|netlink.Excl, unix.AF_INET6, attributes)
}
