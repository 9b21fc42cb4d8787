package sharded

import (
	"maps"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

func keys(m Map[int]) (list []string) {
	for key := range m.All() {
		list = append(list, key)
	}
	return list
}

// TestAgainstAPlainMap changes a map at random. The keys come from only two shards, so that they
// collide.
func TestAgainstAPlainMap(t *testing.T) {
	var pool []string
	for i := 0; len(pool) < 12; i++ {
		if key := strconv.Itoa(i); shardOf(key) < 2 {
			pool = append(pool, key)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		m, model := Map[int]{}, map[string]int{}
		for step := 1; step <= 10; step++ {
			old, oldModel, put := m, maps.Clone(model), map[string]int{}
			for _, key := range rapid.SliceOf(rapid.SampledFrom(pool)).Draw(t, "put") {
				put[key], model[key] = step, step
			}
			remove := rapid.SliceOf(rapid.SampledFrom(pool)).Draw(t, "remove")
			maps.DeleteFunc(model, func(key string, _ int) bool { return slices.Contains(remove, key) })
			m = m.With(put, remove...)

			if got := maps.Collect(m.All()); !maps.Equal(got, model) || m.Len() != len(model) {
				t.Fatalf("the map has %d entries: %v, want %v", m.Len(), got, model)
			}
			if got := maps.Collect(old.All()); !maps.Equal(got, oldModel) {
				t.Fatalf("the previous map changed from %v to %v", oldModel, got)
			}
			if got, want := keys(m), keys(Map[int]{}.With(model)); !slices.Equal(got, want) {
				t.Fatalf("key order = %v, want %v as in a map built in one step", got, want)
			}
			changed := slices.DeleteFunc(slices.Sorted(slices.Values(pool)), func(key string) bool { return m.Get(key) == oldModel[key] })
			if got := slices.Sorted(slices.Values(m.Since(old))); !slices.Equal(got, changed) {
				t.Fatalf("changed: %v, want %v", got, changed)
			}
		}
	})
}
