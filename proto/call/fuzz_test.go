package call

import (
	"testing"
)

// FuzzPrincipal checks that an accepted forwarded caller can be forwarded again.
func FuzzPrincipal(f *testing.F) {
	f.Add("\x08\x04")
	f.Add("\x08\x02\x12\x01n")
	f.Fuzz(func(t *testing.T, s string) {
		if p, err := decode(s); err == nil {
			if _, err := p.encode(); err != nil {
				t.Errorf("%v: %v", p, err)
			}
		}
	})
}
