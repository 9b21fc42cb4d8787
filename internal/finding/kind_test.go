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

func TestExhaustedResourcesExplainTheirSymptoms(t *testing.T) {
	for resource, symptoms := range map[string][]string{
		"run-directory-pressure": {"starts-failing"}, "memory-pressure": {"starts-failing"},
		"pid-pressure": {"starts-failing"}, "open-file-pressure": {"starts-failing"},
		"conntrack-pressure": {"connections-failing", "lookup-failed", "packet-loss"},
	} {
		for _, symptom := range symptoms {
			if !slices.Contains(Explain(CauseOf(resource)).Explains, CauseOf(symptom)) {
				t.Errorf("%s does not explain %s", resource, symptom)
			}
		}
	}
}
