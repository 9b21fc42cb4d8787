package ruleset

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
)

// HoldsRules reports whether the kernel's table has the chains, rules and sets of t, ignoring set
// elements. It also returns false if the table cannot be read. Like HoldsSet, it operates in the
// network namespace of the calling thread.
func (t *Table) HoldsRules() bool {
	have, err := readRules(t.ID)
	if err != nil || have == nil || structuralDifference(have, t) != "" || len(have.Chains) != len(t.Chains) {
		return false
	}
	for name := range t.Chains {
		if have.Chains[name] == nil {
			return false
		}
	}
	return true
}

// HoldsSet reports whether the named set has exactly the same elements in the kernel as in t. It builds no table, so it
// is much cheaper than Read.
func (t *Table) HoldsSet(name string) bool {
	if isSetByPackets(t.ID, name) {
		return true
	}
	elements, n, same := t.Sets[name].Elements, 0, true
	err := eachElement(t.ID, name, func(e *element) {
		value, ok := elements[Element{Key: string(e.key), End: e.end, Last: string(e.last)}]
		n, same = n+1, same && ok && value == string(e.value)
	})
	return err == nil && same && n == len(elements)
}

// element is a set element as the kernel lists it. For a verdict, value is the chain to jump to.
type element struct {
	key, last, value []byte
	end              bool
}

// eachElement calls do for each element of a set. The element is valid only until do returns. eachElement ignores the
// kernel's flag for an interrupted dump. Our sets are never read while they are being changed, so only a change to
// another table can set that flag.
func eachElement(id ID, set string, do func(*element)) error {
	c, err := dump.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	request, err := message(id.Family, unix.NFT_MSG_GETSETELEM, 0, func(e *netlink.AttributeEncoder) {
		e.String(unix.NFTA_SET_ELEM_LIST_TABLE, id.Name)
		e.String(unix.NFTA_SET_ELEM_LIST_SET, set)
	})
	if err != nil {
		return err
	}
	var e element
	_, err = c.Each(uint16(request.Header.Type), request.Data, func(_ uint16, data []byte) {
		for list, rest, more := dump.Next(data[min(headerLen, len(data)):]); more; list, rest, more = dump.Next(rest) {
			if list.Kind != unix.NFTA_SET_ELEM_LIST_ELEMENTS {
				continue
			}
			for item, rest, more := dump.Next(list.Data); more; item, rest, more = dump.Next(rest) {
				e.parse(item.Data)
				do(&e)
			}
		}
	})
	if err != nil {
		return fmt.Errorf("list elements of nftables set %s: %w", set, err)
	}
	return nil
}

// attrKeyEnd is NFTA_SET_ELEM_KEY_END of linux/netfilter/nf_tables.h.
const attrKeyEnd = 10

func (e *element) parse(b []byte) {
	*e = element{}
	for a, rest, more := dump.Next(b); more; a, rest, more = dump.Next(rest) {
		switch a.Kind {
		case unix.NFTA_SET_ELEM_KEY:
			e.key = datum(a.Data)
		case attrKeyEnd:
			e.last = datum(a.Data)
		case unix.NFTA_SET_ELEM_DATA:
			e.value = datum(a.Data)
		case unix.NFTA_SET_ELEM_FLAGS:
			e.end = len(a.Data) == 4 && binary.BigEndian.Uint32(a.Data)&unix.NFT_SET_ELEM_INTERVAL_END != 0
		}
	}
}

// datum returns a data value, or for a verdict the chain that it jumps to.
func datum(b []byte) []byte {
	a, _, _ := dump.Next(b)
	if a.Kind != unix.NFTA_DATA_VERDICT {
		return a.Data
	}
	for v, rest, more := dump.Next(a.Data); more; v, rest, more = dump.Next(rest) {
		if v.Kind == unix.NFTA_VERDICT_CHAIN {
			return bytes.TrimRight(v.Data, "\x00")
		}
	}
	return nil
}
