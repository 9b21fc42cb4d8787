// Package diff compares two collections whose values are matched by key.
package diff

import (
	"maps"
	"slices"
)

// Entries is an ordered map. Keys lists each key of Values once.
type Entries[V any] struct {
	Keys   []string
	Values map[string]V
}

// Sorted orders a map by key.
func Sorted[V any](m map[string]V) Entries[V] { return Entries[V]{slices.Sorted(maps.Keys(m)), m} }

// Union returns the keys of a, followed by the keys that only b has.
func Union[V any](a, b Entries[V]) []string {
	keys := slices.Clone(a.Keys)
	for _, key := range b.Keys {
		if _, ok := a.Values[key]; !ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// Changed returns the keys whose values differ, in the order of Union. A missing key has the zero
// value.
func Changed[V any](from, to Entries[V], equal func(a, b V) bool) []string {
	return slices.DeleteFunc(Union(from, to), func(key string) bool { return equal(from.Values[key], to.Values[key]) })
}
