package logprint

import (
	"testing"
	"time"
)

// FuzzParseTime: no input causes a panic.
func FuzzParseTime(f *testing.F) {
	f.Add("10m")
	f.Add("1700000000.5")
	f.Add("2030-01-02T03:04+01:00")
	f.Fuzz(func(_ *testing.T, s string) {
		_, _ = ParseTime(s, time.Unix(1e9, 0))
	})
}
