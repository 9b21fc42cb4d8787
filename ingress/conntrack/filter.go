package conntrack

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Filter selects flows. The zero value matches all of them.
type Filter struct {
	// Protocol is the IP protocol; any if zero.
	Protocol uint8
	// Servers are the addresses that replies come from; any if nil.
	Servers []netip.Addr
	// Port is the original destination port, for a Protocol that has ports; any if zero.
	Port uint16
}

// maxAddrQueries is the maximum number of addresses that are queried individually. For each address the kernel walks
// the entire conntrack table, which costs a fifth of a full dump.
const maxAddrQueries = 4

// query is one kernel query: it selects flows of one family.
type query struct {
	family uint8
	server netip.Addr // any if not valid
	called netip.Addr // the original destination; any if not valid
}

// queries returns the queries that cover all matching flows. The kernel accepts a filter for one family at
// a time. The kernel's IPv6 address filter has a bug: it returns the flows of every address except the
// requested one (ipv6_addr_cmp in ctnetlink_filter_match_tuple, still in Linux 6.18). For IPv6, the query
// therefore requests all flows.
func (f Filter) queries() []query {
	all4, all6 := query{family: unix.AF_INET}, query{family: unix.AF_INET6}
	if f.Servers == nil {
		if f.Protocol == 0 && f.Port == 0 {
			return []query{{family: unix.AF_UNSPEC}}
		}
		return []query{all4, all6}
	}
	var by4, by6 []query
	for _, a := range f.Servers {
		if q := (query{family: unix.AF_INET, server: a.Unmap()}); !q.server.Is4() {
			by6 = []query{all6}
		} else if len(by4) <= maxAddrQueries && !slices.Contains(by4, q) {
			by4 = append(by4, q)
		}
	}
	if len(by4) > maxAddrQueries {
		by4 = []query{all4}
	}
	return append(by4, by6...)
}

// matcher returns a function that reports whether a flow matches.
func (f Filter) matcher() func(*Flow) bool {
	servers := make(map[netip.Addr]bool, len(f.Servers))
	for _, a := range f.Servers {
		servers[a.Unmap()] = true
	}
	return func(flow *Flow) bool {
		return (f.Protocol == 0 || f.Protocol == flow.Protocol) &&
			(f.Port == 0 || f.Port == flow.Called.Port()) &&
			(f.Servers == nil || servers[flow.Server.Addr()])
	}
}

// Flags that select the tuple fields that a filter compares (the kernel's
// net/netfilter/nf_internals.h).
const (
	compareSource          = 1 << 0
	compareDestination     = 1 << 1
	compareProtocol        = 1 << 3
	compareDestinationPort = 1 << 5
)

// attributes returns the request attributes for a query.
func (f Filter) attributes(q query) ([]byte, error) {
	e := netlink.NewAttributeEncoder()
	e.ByteOrder = binary.BigEndian
	var source, destination uint16 = ipSource4, ipDestination4
	if q.family == unix.AF_INET6 {
		source, destination = ipSource6, ipDestination6
	}
	var original, reply uint32
	if f.Protocol != 0 {
		original |= compareProtocol
	}
	if f.Port != 0 {
		original |= compareDestinationPort
	}
	if q.called.IsValid() {
		original |= compareDestination
	}
	if q.server.IsValid() {
		reply |= compareSource
	}
	if original != 0 {
		nested(e, attrTupleOriginal, func(e *netlink.AttributeEncoder) {
			if q.called.IsValid() {
				nested(e, tupleIP, func(e *netlink.AttributeEncoder) { e.Bytes(destination, q.called.AsSlice()) })
			}
			nested(e, tupleProto, func(e *netlink.AttributeEncoder) {
				e.Uint8(protoNumber, f.Protocol)
				e.Uint16(protoDestinationPort, f.Port)
			})
		})
	}
	if reply != 0 {
		nested(e, attrTupleReply, func(e *netlink.AttributeEncoder) {
			nested(e, tupleIP, func(e *netlink.AttributeEncoder) {
				e.Bytes(source, q.server.AsSlice())
			})
		})
	}
	if original|reply != 0 {
		nested(e, attrFilter, func(e *netlink.AttributeEncoder) {
			e.Bytes(filterOriginal, binary.NativeEndian.AppendUint32(nil, original))
			e.Bytes(filterReply, binary.NativeEndian.AppendUint32(nil, reply))
		})
	}
	return e.Encode()
}

// nested encodes a nested attribute.
func nested(e *netlink.AttributeEncoder, kind uint16, fill func(*netlink.AttributeEncoder)) {
	e.Nested(kind, func(e *netlink.AttributeEncoder) error {
		fill(e)
		return nil
	})
}
