package program

import (
	"strings"
	"testing"
)

// FuzzELF checks that no binary in an image causes a panic.
func FuzzELF(f *testing.F) {
	f.Add("\x7fELF\x02\x01\x01" + strings.Repeat("\x00", 25) + "\x40" + strings.Repeat("\x00", 21) +
		"\x38\x00\x01" + strings.Repeat("\x00", 7) + "\x03" + strings.Repeat("\x00", 80))
	f.Fuzz(func(_ *testing.T, s string) {
		_, _ = readELF([]byte(s))
	})
}
