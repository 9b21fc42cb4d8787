package finding

import (
	"slices"
	"testing"
)

func TestKindsAreDeclaredOnceAndExplainNoCycle(t *testing.T) {
	declared := slices.Concat(nodeKinds, networkKinds, hostKinds, serviceKinds, clusterKinds, volumeKinds)
	if len(declared) != len(kinds()) {
		t.Errorf("%d entries declare %d kinds", len(declared), len(kinds()))
	}
	for _, k := range declared {
		// Fold would remove all findings of a cycle.
		effects := slices.Clone(k.Explains)
		for i := 0; i < len(effects); i++ {
			for _, next := range Explain(effects[i]).Explains {
				if !slices.Contains(effects, next) {
					effects = append(effects, next)
				}
			}
		}
		if slices.Contains(effects, k.Cause) {
			t.Errorf("%s explains itself", k.Cause)
		}
	}
}
