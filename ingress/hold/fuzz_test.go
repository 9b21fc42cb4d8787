package hold

import (
	"strings"
	"testing"
)

// FuzzPacket checks that no input causes a panic.
func FuzzPacket(f *testing.F) {
	f.Add("\x45" + strings.Repeat("\x06", 39))
	f.Add("\x60" + strings.Repeat("\x11", 47))
	f.Fuzz(func(_ *testing.T, s string) {
		parse(1, []byte(s))
	})
}
