package kuberbac

import (
	"maps"
	"slices"
	"testing"
)

func TestBuiltInRolesThatNameSecrets(t *testing.T) {
	policy, got := store{}.policy(), make(map[string]bool)
	want := map[string]bool{"view": false, "edit": true, "admin": true}
	for _, d := range BuiltIn() {
		if _, listed := want[d.GetName()]; listed {
			got[d.GetName()] = slices.ContainsFunc(policy.ClusterRoleRules(d.GetName()), func(r Rule) bool { return slices.Contains(r.Resources, "secrets") })
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
