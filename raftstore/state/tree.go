package state

import (
	"encoding/binary"
	"iter"

	"github.com/google/btree"
)

// degree sets the size of a B-tree node. A write copies one node per level, so small nodes produce less garbage.
const degree = 8

// tree is an ordered map from a group and a key to a value. The zero value is empty. A copy shares its nodes with the
// original until it is written to, provided that the original is frozen.
type tree[T any] struct {
	items *btree.BTreeG[item[T]]
	owned bool // no other tree refers to items
}

type item[T any] struct {
	group, key string
	// prefix contains the first bytes of key. It decides most comparisons without a cache miss.
	prefix uint64
	value  T
}

func itemAt[T any](group, key string) item[T] {
	var first [8]byte
	copy(first[:], key)
	return item[T]{group: group, key: key, prefix: binary.BigEndian.Uint64(first[:])}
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
	found, ok := t.items.Get(itemAt[T](group, key))
	return found.value, ok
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
	i, replaced = t.writable().ReplaceOrInsert(i)
	return i.value, replaced
}

func (t *tree[T]) delete(group, key string) (old T, ok bool) {
	i, ok := t.writable().Delete(itemAt[T](group, key))
	return i.value, ok
}

func (t *tree[T]) freeze() { t.owned = false }

func (t *tree[T]) writable() *btree.BTreeG[item[T]] {
	switch {
	case t.items == nil:
		t.items = btree.NewG(degree, func(a, b item[T]) bool {
			switch {
			case a.group != b.group:
				return a.group < b.group
			case a.prefix != b.prefix:
				return a.prefix < b.prefix
			}
			return a.key < b.key
		})
	case !t.owned:
		header := *t.items // Clone writes to its receiver, which other goroutines may be reading
		t.items = header.Clone()
	}
	t.owned = true
	return t.items
}
