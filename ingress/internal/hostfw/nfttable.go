package hostfw

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
)

// The attribute and the flag of set elements that package unix lacks (linux/netfilter/nf_tables.h).
const elementKeyEnd, elementCatchAll = 10, 2

// attributes is a list of netlink attributes. The library cannot decode every expression, and omits those silently.
type attributes []byte

// all returns the payloads of the attributes.
func (list attributes) all() iter.Seq[attributes] {
	return func(yield func(attributes) bool) {
		for a, rest, more := dump.Next(list); more && yield(a.Data); {
			a, rest, more = dump.Next(rest)
		}
	}
}

// get returns the payload of the first attribute of a kind, or nil.
func (list attributes) get(kind uint16) attributes {
	for a, rest, more := dump.Next(list); more; a, rest, more = dump.Next(rest) {
		if a.Kind == kind {
			return a.Data
		}
	}
	return nil
}

func (list attributes) text(kind uint16) string { return unix.ByteSliceToString(list.get(kind)) }

// number returns 0 for a missing attribute.
func (list attributes) number(kind uint16) uint32 {
	if b := list.get(kind); len(b) == 4 {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (list attributes) value(kind uint16) []byte { return list.get(kind).get(unix.NFTA_DATA_VALUE) }

// verdict decodes an attribute that contains a verdict.
func (list attributes) verdict(kind uint16, when certainty) branch {
	const drop = 0 // NF_DROP
	v := list.get(kind).get(unix.NFTA_DATA_VERDICT)
	b := branch{when: when, action: actAccept, chain: v.text(unix.NFTA_VERDICT_CHAIN)}
	switch int32(v.number(unix.NFTA_VERDICT_CODE)) {
	case drop:
		b.action = actDrop
	case unix.NFT_CONTINUE, unix.NFT_BREAK:
		b.action = actContinue
	case unix.NFT_RETURN:
		b.action = actReturn
	case unix.NFT_JUMP:
		b.action = actJump
	case unix.NFT_GOTO:
		b.action = actGoto
	}
	return b
}

// nftTable has the rules and sets of a table of nftables.
type nftTable struct {
	id        nftables.Table
	isDormant bool
	rules     map[string][]attributes // the expression lists, by chain
	sets      map[string]attributes
	// elements are read on demand, because a set of addresses may be large, and is never needed.
	elements map[string][]attributes
	err      error
}

func loadTable(id nftables.Table) *nftTable {
	t := &nftTable{id: id, rules: make(map[string][]attributes), sets: make(map[string]attributes), elements: make(map[string][]attributes)}
	for _, table := range t.list(unix.NFT_MSG_GETTABLE) {
		t.isDormant = table.number(unix.NFTA_TABLE_FLAGS)&unix.NFT_TABLE_F_DORMANT != 0
	}
	for _, r := range t.list(unix.NFT_MSG_GETRULE) {
		chain := r.text(unix.NFTA_RULE_CHAIN)
		t.rules[chain] = append(t.rules[chain], r.get(unix.NFTA_RULE_EXPRESSIONS))
	}
	for _, s := range t.list(unix.NFT_MSG_GETSET) {
		t.sets[s.text(unix.NFTA_SET_NAME)] = s
	}
	return t
}

// list returns the table's objects of one kind. It records an error in t.err.
func (t *nftTable) list(request uint16, filter ...netlink.Attribute) (objects []attributes) {
	const tableName = unix.NFTA_TABLE_NAME // the same number in all objects
	header := []byte{byte(t.id.Family), unix.NFNETLINK_V0, 0, 0}
	query, _ := netlink.MarshalAttributes(append(filter, netlink.Attribute{Type: tableName, Data: []byte(t.id.Name + "\x00")})) // the names are short
	conn, err := dump.Dial(unix.NETLINK_NETFILTER)
	if err == nil {
		defer conn.Close()
		_, err = conn.Each(unix.NFNL_SUBSYS_NFTABLES<<8|request, slices.Concat(header, query), func(_ uint16, data []byte) {
			if object := attributes(data[min(len(header), len(data)):]); object.text(tableName) == t.id.Name {
				objects = append(objects, slices.Clone(object))
			}
		})
	}
	if err != nil {
		t.err = errors.Join(t.err, fmt.Errorf("read nftables table %s: %w", t.id.Name, err))
	}
	return objects
}

func (t *nftTable) elementsOf(set string) []attributes {
	if _, ok := t.elements[set]; !ok {
		t.elements[set] = nil
		for _, part := range t.list(unix.NFT_MSG_GETSETELEM, netlink.Attribute{Type: unix.NFTA_SET_ELEM_LIST_SET, Data: []byte(set + "\x00")}) {
			t.elements[set] = slices.AppendSeq(t.elements[set], part.get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).all())
		}
	}
	return t.elements[set]
}

// find looks up a key, which is nil if it is unknown. It returns the element only if the result is always.
func (t *nftTable) find(set string, key []byte) (element attributes, _ certainty) {
	if key == nil {
		return nil, sometimes
	}
	hasIntervals := t.sets[set].number(unix.NFTA_SET_FLAGS)&unix.NFT_SET_INTERVAL != 0
	isEnd := func(e attributes) bool { return e.number(unix.NFTA_SET_ELEM_FLAGS)&unix.NFT_SET_ELEM_INTERVAL_END != 0 }
	var nearest []byte // the greatest boundary that does not exceed the key
	for _, e := range t.elementsOf(set) {
		if e.get(elementKeyEnd) != nil || e.number(unix.NFTA_SET_ELEM_FLAGS)&elementCatchAll != 0 {
			return nil, sometimes
		}
		boundary := e.value(unix.NFTA_SET_ELEM_KEY)
		applies := bytes.Equal(boundary, key) || hasIntervals && bytes.Compare(boundary, key) < 0
		// An interval may start where another ends.
		if order := bytes.Compare(boundary, nearest); applies && (order > 0 || order == 0 && !isEnd(e)) {
			element, nearest = e, boundary
		}
	}
	return element, certain(element != nil && !isEnd(element))
}

func (t *nftTable) run(chain string, p SYN) iter.Seq[branch] {
	return func(yield func(branch) bool) {
		for _, expressions := range t.rules[chain] {
			r := ruleRun{table: t, packet: p, when: always}
			for _, b := range r.evaluate(expressions) {
				if !yield(b) {
					return
				}
			}
		}
	}
}
