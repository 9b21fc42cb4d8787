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
// local time zone. A time of day, such as 03:00, is its latest occurrence in the local time zone.
func ParseTime(s string, now time.Time) (time.Time, error) {
	// Try seconds first, because 0 also parses as a duration.
	if t, ok := parseUnix(s); ok {
		return t, nil
	}
	if d, err := duration.Parse(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	if t, ok := parseTimeOfDay(s, now.Local()); ok {
		return t, nil
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02"} {
		for _, offset := range []string{"Z07:00", ""} {
			if t, err := time.ParseInLocation(layout+offset, s, time.Local); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{}, errtext.Invalidf("must be a time such as 03:00 or 2026-01-02T15:04:05Z, a Unix timestamp, or a duration such as 42m or 7d")
}

// parseTimeOfDay reads HH:MM[:SS], and returns the latest such time that is not after now, in the zone of now.
func parseTimeOfDay(s string, now time.Time) (time.Time, bool) {
	clock, err := time.Parse(time.TimeOnly, s)
	if err != nil {
		clock, err = time.Parse("15:04", s)
	}
	on := func(day int) time.Time {
		return time.Date(now.Year(), now.Month(), day, clock.Hour(), clock.Minute(), clock.Second(), 0, now.Location())
	}
	if today := on(now.Day()); !today.After(now) {
		return today, err == nil
	}
	return on(now.Day() - 1), err == nil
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
