package duration

import (
	"testing"
	"time"
)

const day = 24 * time.Hour

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "90s": 90 * time.Second, "30d": 30 * day, "010d": 10 * day, "1.5d": 36 * time.Hour, ".5d": 12 * time.Hour,
		"0.1d": 144 * time.Minute, "1d12h30m": day + 750*time.Minute, "12h1d": 36 * time.Hour, "-2d": -2 * day, "106751d": 106751 * day,
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", ".d", "7", "7 d", "7D", "7days", "1.2.3d", "1d-2h", "1e3d", "1w", "106752d", "0x1d", "2026-01-02"} {
		if got, err := Parse(text); err == nil || Expand(text) != text {
			t.Errorf("%q: %v, expanded to %q; want an error and no change", text, got, Expand(text))
		}
	}
}

// Every duration in Go's syntax keeps its meaning.
func FuzzParse(f *testing.F) {
	f.Add("1h30m")
	f.Add("1.5d12h")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if want, errGo := time.ParseDuration(text); errGo == nil && (err != nil || got != want) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	})
}
