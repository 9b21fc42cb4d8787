package conntrack

import (
	"testing"
)

// FuzzFlow checks that no input causes a panic.
func FuzzFlow(f *testing.F) {
	f.Add([]byte{2, 0, 0, 0, 16, 0, 1, 128, 12, 0, 1, 128, 8, 0, 1, 0, 10, 0, 0, 1})
	f.Fuzz(func(_ *testing.T, b []byte) {
		new(Flow).parse(b)
	})
}
