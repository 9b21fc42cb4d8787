package state

import (
	"bytes"
	"iter"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// table holds the objects of one kind, by key and by secondary indexes.
//
// A table in a State is immutable. A command changes a copy between begin and commit. Copies share
// structure, so copying is free and a command pays only for the tables that it writes to.
type table[T comparable] struct {
	kind    *kind[T]
	rows    *iradix.Tree[T]
	indexes []*iradix.Tree[T] // one per kind.indexes

	open bool              // true in a command's writable copy
	txn  *pendingWrites[T] // nil before the first write
}

// pendingWrites holds a command's uncommitted writes to a table.
type pendingWrites[T comparable] struct {
	rows    *iradix.Txn[T]
	indexes []*iradix.Txn[T]
	size    int
}

func newTable[T comparable](k *kind[T]) table[T] {
	t := table[T]{kind: k, rows: iradix.New[T]()}
	for range k.indexes {
		t.indexes = append(t.indexes, iradix.New[T]())
	}
	return t
}

// get returns the object with that key.
func (t *table[T]) get(key string) (T, bool) {
	if t.txn != nil {
		return t.txn.rows.Get([]byte(key))
	}
	return t.rows.Get([]byte(key))
}

// one returns the object of a singleton kind, or nil.
func (t *table[T]) one() T {
	v, _ := t.get("")
	return v
}

func (t *table[T]) len() int {
	if t.txn != nil {
		return t.txn.size
	}
	return t.rows.Len()
}

// all yields every object, ordered by key; do not write while ranging.
func (t *table[T]) all() iter.Seq[T] {
	if t.txn != nil {
		return under(t.txn.rows.Root(), "")
	}
	return under(t.rows.Root(), "")
}

// with yields the objects that have the given index value, ordered by key. The table must not be
// written during iteration.
func (t *table[T]) with(index int, value string) iter.Seq[T] {
	return under(t.index(index), value+"\x00")
}

// after is like all, but starts after key.
func (t *table[T]) after(key string) iter.Seq[T] { return above(t.rows.Root(), "", key) }

// withAfter is like with, but starts after key.
func (t *table[T]) withAfter(index int, value, key string) iter.Seq[T] {
	return above(t.index(index), value+"\x00", key)
}

// has reports whether any object has the given index value.
func (t *table[T]) has(index int, value string) bool {
	for range t.with(index, value) {
		return true
	}
	return false
}

// first returns the object with the lowest value in the index.
func (t *table[T]) first(index int) (T, bool) {
	_, v, ok := t.index(index).Minimum()
	return v, ok
}

// values yields the distinct values of the index in order.
func (t *table[T]) values(index int) iter.Seq[string] {
	return func(yield func(string) bool) {
		last, some := "", false
		it := t.index(index).Iterator()
		for k, _, ok := it.Next(); ok; k, _, ok = it.Next() {
			v := string(k[:slices.Index(k, 0)])
			if some && v == last {
				continue
			}
			last, some = v, true
			if !yield(v) {
				return
			}
		}
	}
}

func (t *table[T]) index(i int) *iradix.Node[T] {
	if t.txn != nil {
		return t.txn.indexes[i].Root()
	}
	return t.indexes[i].Root()
}

func under[T any](root *iradix.Node[T], prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		it := root.Iterator()
		it.SeekPrefix([]byte(prefix))
		for _, v, ok := it.Next(); ok; _, v, ok = it.Next() {
			if !yield(v) {
				return
			}
		}
	}
}

// above yields the objects under prefix whose keys are greater than key.
func above[T any](root *iradix.Node[T], prefix, key string) iter.Seq[T] {
	return func(yield func(T) bool) {
		it := root.Iterator()
		it.SeekLowerBound([]byte(prefix + key + "\x00"))
		for k, v, ok := it.Next(); ok && bytes.HasPrefix(k, []byte(prefix)); k, v, ok = it.Next() {
			if !yield(v) {
				return
			}
		}
	}
}

// begin makes this copy of the table writable for a command.
func (t *table[T]) begin() { t.open = true }

// commit finishes the command's copy and makes it immutable.
func (t *table[T]) commit() {
	t.open = false
	if t.txn == nil {
		return
	}
	t.rows = t.txn.rows.CommitOnly()
	t.indexes = nil // start a new slice, because the old one is shared with the previous State
	for _, index := range t.txn.indexes {
		t.indexes = append(t.indexes, index.CommitOnly())
	}
	t.txn = nil
}

// put inserts the object or replaces the one with its key.
func (t *table[T]) put(v T) {
	t.write()
	key := t.kind.keyOf(v)
	old, replaced := t.txn.rows.Insert([]byte(key), v)
	if !replaced {
		t.txn.size++
	}
	for i, index := range t.kind.indexes {
		values := index(v)
		if replaced {
			t.unindex(i, key, index(old), values)
		}
		for _, value := range values {
			t.txn.indexes[i].Insert(indexKey(value, key), v)
		}
	}
}

// load inserts an object with a new key. It is not indexed until buildIndexes is called.
func (t *table[T]) load(key string, v T) {
	t.write()
	t.txn.rows.Insert([]byte(key), v)
	t.txn.size++
}

// buildIndexes fills the empty indexes. A radix tree transaction can modify in place only the last few thousand tree
// nodes that it created, and must copy any other tree node to change it. buildIndexes avoids these copies by inserting
// in key order, so that each insert touches recently created tree nodes.
func (t *table[T]) buildIndexes() {
	type entry struct {
		key    []byte
		object T
	}
	entries := make([][]entry, len(t.kind.indexes))
	for v := range t.all() {
		for i, index := range t.kind.indexes {
			for _, value := range index(v) {
				entries[i] = append(entries[i], entry{indexKey(value, t.kind.keyOf(v)), v})
			}
		}
	}
	for i, index := range entries {
		slices.SortFunc(index, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
		for _, e := range index {
			t.txn.indexes[i].Insert(e.key, e.object)
		}
	}
}

// delete removes the object with that key, if there is one.
func (t *table[T]) delete(key string) {
	t.write()
	old, ok := t.txn.rows.Delete([]byte(key))
	if !ok {
		return
	}
	t.txn.size--
	for i, index := range t.kind.indexes {
		t.unindex(i, key, index(old), nil)
	}
}

// unindex removes an object's values from index i, except for those in keep.
func (t *table[T]) unindex(i int, key string, values, keep []string) {
	for _, value := range values {
		if !slices.Contains(keep, value) {
			t.txn.indexes[i].Delete(indexKey(value, key))
		}
	}
}

func (t *table[T]) write() {
	if !t.open {
		panic("state: the " + string(t.kind.name) + " table of a State was written to")
	}
	if t.txn != nil {
		return
	}
	t.txn = &pendingWrites[T]{rows: t.rows.Txn(), size: t.rows.Len()}
	for _, index := range t.indexes {
		t.txn.indexes = append(t.txn.indexes, index.Txn())
	}
}

func indexKey(value, key string) []byte {
	k := make([]byte, 0, len(value)+1+len(key))
	k = append(k, value...)
	k = append(k, 0)
	return append(k, key...)
}
