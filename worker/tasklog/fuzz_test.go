package tasklog

import (
	"testing"
)

// FuzzRecord checks that no line of a damaged log causes a panic.
func FuzzRecord(f *testing.F) {
	f.Add("2030-01-02T03:04:05.000000000Z stderr F hello")
	f.Fuzz(func(_ *testing.T, s string) {
		_, _ = parseRecord([]byte(s))
	})
}
