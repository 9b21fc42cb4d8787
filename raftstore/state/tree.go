package state

import (
	"encoding/binary"
	"iter"

	"github.com/google/btree"
)

// degree sets the size of a B-tree node. A write copies one node per level, so small nodes produce less garbage.
const degree = 8

// tree is an ordered map from a group and a key to a value. The zero value is empty. A tree must be frozen before it is
// copied. The copy then shares its nodes with the original until the copy is written to.
type tree[T any] struct {
	items *btree.BTreeG[item[T]]
	owned bool // no other tree refers to items
}

// item is small and has one pointer, because a write copies dozens of items and the garbage collector scans the copies.
type item[T any] struct {
	// The prefixes contain the first bytes of the group and the key. Most comparisons need only the prefixes, which
	// avoids a cache miss.
	groupPrefix, keyPrefix uint64

	*entry[T]
}

type entry[T any] struct {
	group, key string
	value      T
}

func itemAt[T any](group, key string) item[T] {
	return item[T]{prefixOf(group), prefixOf(key), &entry[T]{group: group, key: key}}
}

// prefixOf packs the first bytes of a string into an integer that preserves the sort order. Only the empty string has
// the prefix zero.
func prefixOf(s string) uint64 {
	var first [8]byte
	first[7] = byte(copy(first[:7], s))
	return binary.BigEndian.Uint64(first[:])
}

func valueOf[T any](i item[T], found bool) (value T, ok bool) {
	if found {
		value = i.value
	}
	return value, found
}

func (t *tree[T]) len() int {
	if t.items == nil {
		return 0
	}
	return t.items.Len()
}

func (t *tree[T]) get(group, key string) (value T, ok bool) {
	if t.items == nil {
		return value, false
	}
	if group == "" { // search by prefix first: it usually identifies the key, and needs no allocation
		if i, found := t.items.Get(item[T]{keyPrefix: prefixOf(key)}); !found || i.key == key {
			return valueOf(i, found)
		}
	}
	return valueOf(t.items.Get(itemAt[T](group, key)))
}

// ascend visits the items in order, from the given position, until visit returns false.
func (t *tree[T]) ascend(group, key string, visit func(item[T]) bool) {
	if t.items != nil {
		t.items.AscendGreaterOrEqual(itemAt[T](group, key), visit)
	}
}

// from yields the values of one group whose keys are at least key.
func (t *tree[T]) from(group, key string) iter.Seq[T] {
	return func(yield func(T) bool) {
		t.ascend(group, key, func(i item[T]) bool { return i.group == group && yield(i.value) })
	}
}

func (t *tree[T]) put(group, key string, value T) (old T, replaced bool) {
	i := itemAt[T](group, key)
	i.value = value
	return valueOf(t.writable().ReplaceOrInsert(i))
}

func (t *tree[T]) delete(group, key string) (old T, ok bool) {
	return valueOf(t.writable().Delete(itemAt[T](group, key)))
}

func (t *tree[T]) freeze() { t.owned = false }

func (t *tree[T]) writable() *btree.BTreeG[item[T]] {
	switch {
	case t.items == nil:
		t.items = btree.NewG(degree, func(a, b item[T]) bool {
			switch {
			case a.groupPrefix != b.groupPrefix:
				return a.groupPrefix < b.groupPrefix
			case a.groupPrefix != 0 && a.group != b.group:
				return a.group < b.group
			case a.keyPrefix != b.keyPrefix:
				return a.keyPrefix < b.keyPrefix
			}
			return a.entry != nil && b.entry != nil && a.key < b.key
		})
	case !t.owned:
		header := *t.items // Clone writes to its receiver, which other goroutines may be reading
		t.items = header.Clone()
	}
	t.owned = true
	return t.items
}
