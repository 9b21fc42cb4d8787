package ruleset

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/google/nftables"
)

// rotation identifies the round-robin slots of one port or VIP. A slot's key is the prefix and then its number.
type rotation struct {
	set, prefix string
	first       int // the number of the first slot
}

func (r rotation) key(i int) string { return string(r.appendKey(nil, i)) }

func (r rotation) appendKey(b []byte, i int) []byte {
	return binary.NativeEndian.AppendUint32(append(b, r.prefix...), uint32(r.first+i))
}

// read returns the endpoints in the first slots of t. A missing slot has "".
func (r rotation) read(t *Table, count int) []string {
	endpoints := make([]string, count)
	if t != nil && t.Sets[r.set] != nil {
		elements, key := t.Sets[r.set].Elements, []byte(nil)
		for i := range endpoints {
			key = r.appendKey(key[:0], i)
			endpoints[i] = elements[Element{Key: string(key)}]
		}
	}
	return endpoints
}

// NewPartial is like [New], for a table that describes one side of a change. Its round-robin slots stay empty until
// [PutChangedSlots] is called.
func NewPartial(fam nftables.TableFamily) *Table {
	t := New(fam)
	t.partial = true
	return t
}

// putRotation assigns the endpoints to slots in the given order.
func putRotation[E any](t *Table, r rotation, endpoints []E, encode func(E) string) {
	values := make([]string, len(endpoints))
	for i, e := range endpoints {
		values[i] = encode(e)
		if !t.partial {
			t.put(r.set, r.key(i), values[i])
		}
	}
	t.rotations[r] = values
}

// KeepSlots reorders the round-robin endpoints of the complete table t, so that they keep the slots that they have in
// the current table (have), which may be nil. The endpoints must have been added in ascending order.
func KeepSlots(t, have *Table) {
	for r, endpoints := range t.rotations {
		for i, e := range arrange(endpoints, r.read(have, len(endpoints))) {
			t.put(r.set, r.key(i), e)
		}
	}
	clear(t.rotations) // a Patch would outdate them
}

// PutChangedSlots is KeepSlots for the partial tables of a change. It adds only the slots that the change affects.
func PutChangedSlots(before, after, have *Table) {
	all := maps.Clone(before.rotations)
	maps.Copy(all, after.rotations)
	for r := range all {
		if slices.Equal(before.rotations[r], after.rotations[r]) {
			continue // an unchanged port may be listed with only some of its endpoints
		}
		current := r.read(have, max(len(before.rotations[r]), len(after.rotations[r])))
		old, next := current[:len(before.rotations[r])], arrange(after.rotations[r], current)
		for i, e := range old {
			if i >= len(next) || next[i] != e {
				before.put(r.set, r.key(i), e)
			}
		}
		for i, e := range next {
			if i >= len(old) || old[i] != e {
				after.put(r.set, r.key(i), e)
			}
		}
	}
}

// arrange returns the sorted endpoints in the order of their slots. An endpoint keeps its current slot, unless that
// slot is beyond the new count. The other endpoints fill the gaps, so each has exactly one slot.
func arrange(endpoints, current []string) []string {
	slots, placed := make([]string, len(endpoints)), make([]bool, len(endpoints))
	for slot, e := range current[:len(slots)] {
		if i, found := slices.BinarySearch(endpoints, e); found && !placed[i] {
			slots[slot], placed[i] = e, true
		}
	}
	gap := 0
	for i, e := range endpoints {
		if !placed[i] {
			gap += slices.Index(slots[gap:], "")
			slots[gap] = e
		}
	}
	return slots
}
