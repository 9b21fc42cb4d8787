package constraint

import (
	"testing"
)

// FuzzTaint checks that a valid taint round-trips through String.
func FuzzTaint(f *testing.F) {
	f.Add("gpu=yes:no-schedule")
	f.Add("a:no-execute")
	f.Fuzz(func(t *testing.T, s string) {
		v, err := ParseTaint(s)
		if err != nil {
			return
		}
		if again, err := ParseTaint(v.String()); err != nil || again != v {
			t.Errorf("%q parses to %v but round-trips to %v: %v", s, v, again, err)
		}
	})
}

// FuzzToleration checks that a valid toleration round-trips through String.
func FuzzToleration(f *testing.F) {
	f.Add("gpu=yes:no-schedule")
	f.Add("gpu")
	f.Fuzz(func(t *testing.T, s string) {
		v, err := ParseToleration(s)
		if err != nil {
			return
		}
		if again, err := ParseToleration(v.String()); err != nil || again != v {
			t.Errorf("%q parses to %v but round-trips to %v: %v", s, v, again, err)
		}
	})
}
