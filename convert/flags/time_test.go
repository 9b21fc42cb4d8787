package flags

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

func TestParseTime(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 5, time.UTC)
	tests := map[string]struct {
		in   string
		want time.Time
	}{
		"time":          {"2026-01-02T03:04:05Z", time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)},
		"fraction":      {"2026-01-02T03:04:05.5+01:00", time.Date(2026, 1, 2, 2, 4, 5, 5e8, time.UTC)},
		"duration":      {"42m", noon.Add(-42 * time.Minute)},
		"unix":          {"1700000000", time.Unix(1700000000, 0)},
		"unix fraction": {"1700000000.25", time.Unix(1700000000, 25e7)},
		"epoch":         {"0", time.Unix(0, 0)},
		"minute":        {"2026-01-02T15:04+05:30", time.Date(2026, 1, 2, 9, 34, 0, 0, time.UTC)},
		"local minute":  {"2026-01-02T15:04", time.Date(2026, 1, 2, 15, 4, 0, 0, time.Local)},
		"day in UTC":    {"2026-01-02Z", time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)},
		"day":           {"2026-01-02", time.Date(2026, 1, 2, 0, 0, 0, 0, time.Local)},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, err := ParseTime(tt.in, noon)
			if err != nil || !got.Equal(tt.want) {
				t.Errorf("ParseTime(%q) = %s, %v, want %s", tt.in, got, err, tt.want)
			}
		})
	}
	for _, in := range []string{"", "yesterday", "-5m", "1.2.3", "-1", "24:00", "03:60", "03:"} {
		if got, err := ParseTime(in, noon); err == nil {
			t.Errorf("ParseTime(%q) = %s, want an error", in, got)
		}
	}
}

func TestTimeOfDayIsItsLatestOccurrence(t *testing.T) {
	now := time.Date(2026, 3, 1, 8, 0, 0, 0, time.Local)
	for in, want := range map[string]time.Time{
		"03:00":    time.Date(2026, 3, 1, 3, 0, 0, 0, time.Local),
		"3:04:05":  time.Date(2026, 3, 1, 3, 4, 5, 0, time.Local),
		"08:00":    now,
		"08:00:01": time.Date(2026, 2, 28, 8, 0, 1, 0, time.Local),
	} {
		if got, err := ParseTime(in, now.UTC()); err != nil || !got.Equal(want) {
			t.Errorf("ParseTime(%q) = %s, %v, want %s", in, got, err, want)
		}
	}
}
