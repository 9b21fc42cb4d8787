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
