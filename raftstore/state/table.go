package state

import (
	"iter"
	"slices"
)

// table holds the objects of one kind, by key and by secondary indexes.
//
// A table in a State is immutable. A command changes a copy between begin and commit. Copies share
// structure, so copying is free and a command pays only for the tables that it writes to.
type table[T comparable] struct {
	kind    *kind[T]
	rows    tree[T]
	indexes []tree[T] // one per kind.indexes, grouped by index value

	open bool // true in a command's writable copy
}

func newTable[T comparable](k *kind[T]) table[T] {
	return table[T]{kind: k, indexes: make([]tree[T], len(k.indexes))}
}

// get returns the object with that key.
func (t *table[T]) get(key string) (T, bool) { return t.rows.get("", key) }

// one returns the object of a singleton kind, or nil.
func (t *table[T]) one() T {
	v, _ := t.get("")
	return v
}

func (t *table[T]) len() int { return t.rows.len() }

// all yields every object, ordered by key; do not write while ranging.
func (t *table[T]) all() iter.Seq[T] { return t.rows.from("", "") }

// with yields the objects that have the given index value, ordered by key. The table must not be
// written during iteration.
func (t *table[T]) with(index int, value string) iter.Seq[T] { return t.withFrom(index, value, "") }

// after is like table.all, but starts after key.
func (t *table[T]) after(key string) iter.Seq[T] { return t.rows.from("", key+"\x00") }

// withAfter is like table.with, but starts after key.
func (t *table[T]) withAfter(index int, value, key string) iter.Seq[T] {
	return t.withFrom(index, value, key+"\x00")
}

func (t *table[T]) withFrom(index int, value, key string) iter.Seq[T] {
	return func(yield func(T) bool) {
		t.indexes[index].ascend(value, key, func(i item[T]) bool { return i.group == value && yield(t.object(i)) })
	}
}

// object returns the object of an index entry.
func (t *table[T]) object(i item[T]) (v T) {
	if i.value == v { // see kind.keysOnly
		v, _ = t.get(i.key)
		return v
	}
	return i.value
}

// has reports whether any object has the given index value.
func (t *table[T]) has(index int, value string) (found bool) {
	t.indexes[index].ascend(value, "", func(i item[T]) bool {
		found = i.group == value
		return false
	})
	return found
}

// first returns the object with the lowest value in the index.
func (t *table[T]) first(index int) (v T, ok bool) {
	t.indexes[index].ascend("", "", func(i item[T]) bool {
		v, ok = t.object(i), true
		return false
	})
	return v, ok
}

// last returns the object with the highest key among those with the given index value, which must exist.
func (t *table[T]) last(index int, value string) (v T) {
	t.indexes[index].items.DescendLessOrEqual(itemAt[T](value+"\x00", ""), func(i item[T]) bool {
		v = t.object(i)
		return false
	})
	return v
}

// values yields the distinct values of the index in order. It visits only one object for each value.
func (t *table[T]) values(index int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for next, more := "", true; more; {
			more = false
			t.indexes[index].ascend(next, "", func(i item[T]) bool {
				next, more = i.group+"\x00", yield(i.group)
				return false
			})
		}
	}
}

// begin makes this copy of the table writable for a command.
func (t *table[T]) begin() { t.open = true }

// commit finishes the command's copy and makes it immutable.
func (t *table[T]) commit() {
	t.open = false
	if !t.rows.owned {
		return
	}
	t.rows.freeze()
	for i := range t.indexes {
		t.indexes[i].freeze()
	}
}

// put inserts the object, or replaces the object that has the same key. It returns the replaced object.
func (t *table[T]) put(v T) (old T) {
	t.write()
	key := t.kind.keyOf(v)
	old, replaced := t.rows.put("", key, v)
	for i, index := range t.kind.indexes {
		var had []string
		if replaced {
			had = index(old)
		}
		t.reindex(i, key, v, had, index(v))
	}
	return old
}

// delete removes the object with that key, if there is one.
func (t *table[T]) delete(key string) {
	t.write()
	if old, ok := t.rows.delete("", key); ok {
		for i, index := range t.kind.indexes {
			t.reindex(i, key, old, index(old), nil)
		}
	}
}

// reindex replaces an object's values in index i.
func (t *table[T]) reindex(i int, key string, v T, had, values []string) {
	for _, value := range had {
		if !slices.Contains(values, value) {
			t.indexes[i].delete(value, key)
		}
	}
	var none T
	for _, value := range values {
		if !slices.Contains(t.kind.keysOnly, i) {
			t.indexes[i].put(value, key, v)
		} else if !slices.Contains(had, value) {
			t.indexes[i].put(value, key, none)
		}
	}
}

// write must be called before each change to t.rows.
func (t *table[T]) write() {
	if !t.open {
		panic("state: the " + string(t.kind.name) + " table of a State was written to")
	}
	if !t.rows.owned {
		t.indexes = slices.Clone(t.indexes) // the old slice is shared with the previous State
	}
}
