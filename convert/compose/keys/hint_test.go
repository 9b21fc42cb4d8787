package keys

import "testing"

func TestHintCorrectsOneTypo(t *testing.T) {
	n := &node{children: map[string]*node{"ports": {}, "profiles": {}, "provider": {}}}
	for unknown, want := range map[string]string{
		"prots": "ports", "prts": "ports", "pports": "ports", "borts": "ports", "pro": "profiles, provider",
	} {
		if got := n.hint(unknown); got != "did you mean "+want+"?" {
			t.Errorf("hint for %s = %q, want %s", unknown, got, want)
		}
	}
}

func TestHintPointsToTheExtension(t *testing.T) {
	deploy := tree().children["services"].children["*"].children["deploy"]
	for key, parent := range map[string]string{
		"bake": "update_config", "traffic_check": "update_config", "progress-deadline": "rollback_config", "max_delay": "restart_policy",
	} {
		if got := deploy.children[parent].hint(key); got != "did you mean to put it under the service's x-muster."+parent+"?" {
			t.Errorf("hint for %s.%s = %q", parent, key, got)
		}
	}
}
