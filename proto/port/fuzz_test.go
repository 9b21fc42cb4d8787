package port

import (
	"testing"
)

// FuzzDestination checks that a valid destination round-trips through String.
func FuzzDestination(f *testing.F) {
	f.Add("web:80")
	f.Add("[fd00::1]:53/udp")
	f.Fuzz(func(t *testing.T, s string) {
		v, err := ParseDestination(s)
		if err != nil {
			return
		}
		if again, err := ParseDestination(v.String()); err != nil || again != v {
			t.Errorf("%q parses to %v but round-trips to %v: %v", s, v, again, err)
		}
	})
}
