// Package sharded provides an immutable map for large tables that change a little at a time. A derived map shares its
// unchanged shards with the original. The cost of deriving a map, or of comparing it with the original, therefore
// depends mostly on the size of the change.
package sharded

import (
	"hash/fnv"
	"iter"
	"slices"
	"strings"
)

// shardCount is the number of shards in a map. A change copies one shard, and a comparison checks
// one pointer per shard.
const shardCount = 256

// Map maps strings to values. The zero value is empty. Two maps are == only if
// one is a copy of the other.
type Map[V any] struct {
	shards *[shardCount]*shard[V]
	size   int
}

// shard holds entries in the order of their keys.
type shard[V any] []*entry[V]

type entry[V any] struct {
	key   string
	value V
}

func shardOf(key string) int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(key)) // never fails
	return int(h.Sum32() % shardCount)
}

func (m Map[V]) shard(i int) *shard[V] {
	if m.shards == nil {
		return nil
	}
	return m.shards[i]
}

func (s *shard[V]) entries() shard[V] {
	if s == nil {
		return nil
	}
	return *s
}

func (s *shard[V]) search(key string) (at int, found bool) {
	return slices.BinarySearchFunc(s.entries(), key, func(e *entry[V], key string) int { return strings.Compare(e.key, key) })
}

func (s *shard[V]) get(key string) *entry[V] {
	if at, found := s.search(key); found {
		return (*s)[at]
	}
	return nil
}

// Len returns the number of keys.
func (m Map[V]) Len() int { return m.size }

// Get returns the value of a key, or the zero value if it has none.
func (m Map[V]) Get(key string) (value V) {
	if e := m.shard(shardOf(key)).get(key); e != nil {
		value = e.value
	}
	return value
}

// All yields the keys and their values. Any two keys have the same relative order in every map that contains
// both.
func (m Map[V]) All() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for i := range shardCount {
			for _, e := range m.shard(i).entries() {
				if !yield(e.key, e.value) {
					return
				}
			}
		}
	}
}

// Values returns the values in the order of All.
func (m Map[V]) Values() []V {
	values := make([]V, 0, m.size)
	for _, v := range m.All() {
		values = append(values, v)
	}
	return values
}

// With returns a copy of m with the given entries added and then the given keys removed. It returns m
// itself if there is nothing to add or remove.
func (m Map[V]) With(put map[string]V, remove ...string) Map[V] {
	if len(put)+len(remove) == 0 {
		return m
	}
	next := Map[V]{shards: new([shardCount]*shard[V]), size: m.size}
	if m.shards != nil {
		*next.shards = *m.shards
	}
	// vacate removes a key from the new map, and returns the key's shard and position. It first copies the shard if m
	// still shares it.
	vacate := func(key string) (s *shard[V], at int) {
		i := shardOf(key)
		if next.shards[i] == m.shard(i) {
			next.shards[i] = new(slices.Clone(m.shard(i).entries()))
		}
		s = next.shards[i]
		at, found := s.search(key)
		if found {
			*s = slices.Delete(*s, at, at+1)
			next.size--
		}
		return s, at
	}
	for key, value := range put {
		s, at := vacate(key)
		*s = slices.Insert(*s, at, &entry[V]{key, value})
		next.size++
	}
	for _, key := range remove {
		vacate(key)
	}
	return next
}

// Since returns the keys that were put or removed between old and m, once each. If m was not derived from old, it
// returns all keys of both maps.
func (m Map[V]) Since(old Map[V]) (keys []string) {
	for i := range shardCount {
		before, now := old.shard(i), m.shard(i)
		if before == now {
			continue
		}
		for _, e := range now.entries() {
			if before.get(e.key) != e {
				keys = append(keys, e.key)
			}
		}
		for _, e := range before.entries() {
			if now.get(e.key) == nil {
				keys = append(keys, e.key)
			}
		}
	}
	return keys
}
