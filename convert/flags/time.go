package flags

import (
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/errtext"
)

// ParseTime parses --since and --until: seconds since 1970, a duration before now, or an RFC 3339
// time. The time may omit the seconds, the time of day and the offset. The offset defaults to the
// local time zone.
func ParseTime(s string, now time.Time) (time.Time, error) {
	// Try seconds first, because 0 also parses as a duration.
	if t, ok := parseUnix(s); ok {
		return t, nil
	}
	if d, err := duration.Parse(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02"} {
		for _, offset := range []string{"Z07:00", ""} {
			if t, err := time.ParseInLocation(layout+offset, s, time.Local); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{}, errtext.Invalidf("must be a time such as 2026-01-02T15:04:05Z, a Unix timestamp, or a duration such as 42m or 7d")
}

// parseUnix reads SECONDS[.FRACTION] since 1970.
func parseUnix(s string) (time.Time, bool) {
	integer, fraction, _ := strings.Cut(s, ".")
	seconds, err := strconv.ParseInt(integer, 10, 64)
	if err != nil || seconds < 0 || len(fraction) > 9 {
		return time.Time{}, false
	}
	nanos, err := strconv.ParseUint("0"+fraction+strings.Repeat("0", 9-len(fraction)), 10, 32)
	if err != nil {
		return time.Time{}, false
	}
	return time.Unix(seconds, int64(nanos)), true
}
