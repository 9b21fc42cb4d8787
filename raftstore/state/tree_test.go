package state

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestTreeWithSimilarKeys compares a tree with maps. The groups and keys differ around the end of their prefixes.
func TestTreeWithSimilarKeys(t *testing.T) {
	name := rapid.StringMatching(`(aaaaaa)?[\x00ab]{0,3}`)
	rapid.Check(t, func(t *rapid.T) {
		var got tree[string]
		want := map[string]map[string]string{"": {}, name.Draw(t, "group"): {}, name.Draw(t, "other group"): {}}
		for range 100 {
			group, key := rapid.SampledFrom(slices.Sorted(maps.Keys(want))).Draw(t, "group"), name.Draw(t, "key")
			value, ok := got.get(group, key)
			if stored, exists := want[group][key]; ok != exists || value != stored {
				t.Fatalf("get(%q, %q) = %q, %t; want %q, %t", group, key, value, ok, stored, exists)
			}
			if ok {
				got.delete(group, key)
				delete(want[group], key)
			} else {
				got.put(group, key, key)
				want[group][key] = key
			}
			if keys := slices.Collect(got.from(group, "")); !slices.Equal(keys, slices.Sorted(maps.Keys(want[group]))) {
				t.Fatalf("group %q has the keys %q, want those of %q", group, keys, want[group])
			}
		}
	})
}
