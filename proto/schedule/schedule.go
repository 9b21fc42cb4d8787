// Package schedule computes when a cron expression fires in a time zone.
//
// Daylight saving time changes are handled much as in cron(8). If the clocks skip a scheduled time, the schedule
// fires at the moment of the jump. If a scheduled time occurs twice, the schedule fires only at the first
// occurrence. An expression that fires every hour keeps its interval, so it also fires in the repeated hour.
package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for managers and clients on machines without a zone database

	"github.com/containerd/errdefs"
	"github.com/robfig/cron/v3"

	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// Manual is the expression that never fires. Its job runs only on request.
const Manual = "@manual"

// Schedule is a parsed cron expression with its time zone.
type Schedule struct {
	// At most one of "every" and "fields" is set. A Manual schedule has neither.
	every  time.Duration
	fields *cron.SpecSchedule
	zone   *time.Location
}

const (
	forms = `use "MINUTE HOUR DAY MONTH WEEKDAY" as in crontab, @hourly, @daily, @weekly, @monthly, @yearly, @manual or "@every DURATION"`
	// maxLength limits an expression. The limit is large enough to list every value of every field.
	maxLength = 512
	// allHours is the set of the hours 0 to 23.
	allHours = 1<<24 - 1
)

// Parse reads an expression and the IANA name of a time zone, which is UTC when
// empty. Its errors are errdefs.ErrInvalidArgument.
func Parse(expression, zone string) (Schedule, error) {
	s, err := parse(strings.TrimSpace(expression))
	if err != nil {
		return Schedule{}, fmt.Errorf("schedule %s: %w: %w", text.Quote(expression), err, errdefs.ErrInvalidArgument)
	}
	// Reject the host's local time zone, which could change when the leader changes.
	if s.zone, err = time.LoadLocation(zone); err != nil || zone == "Local" || zone == "localtime" {
		return Schedule{}, fmt.Errorf("time zone %s: use an IANA name such as Europe/Berlin or UTC: %w", text.Quote(zone), errdefs.ErrInvalidArgument)
	}
	return s, nil
}

// HasDays reports whether a valid expression is an interval with the unit d.
func HasDays(expression string) bool {
	interval, isInterval := strings.CutPrefix(strings.TrimSpace(expression), "@every ")
	return isInterval && duration.Expand(interval) != interval
}

func parse(expression string) (Schedule, error) {
	interval, isInterval := strings.CutPrefix(expression, "@every ")
	switch {
	case expression == Manual:
		return Schedule{}, nil
	case len(expression) > maxLength:
		return Schedule{}, fmt.Errorf("use at most %d characters", maxLength)
	case strings.Contains(expression, "TZ="):
		return Schedule{}, errors.New("specify the time zone with --time-zone")
	case isInterval:
		every, err := duration.Parse(interval)
		if err != nil || every < time.Second || every%time.Second != 0 {
			return Schedule{}, errors.New("use an interval of whole seconds, such as 30s, 1h30m or 7d")
		}
		return Schedule{every: every}, nil
	}
	return parseFields(expression)
}

// parseFields parses the five fields of crontab(5), or a descriptor such as @daily.
func parseFields(expression string) (Schedule, error) {
	words := strings.Fields(expression)
	if len(words) == 5 {
		words[4] = sundayAsZero(words[4])
	}
	parsed, err := cron.ParseStandard(strings.Join(words, " "))
	fields, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return Schedule{}, fmt.Errorf("%w; %s", err, forms)
	}
	if len(words) == 5 {
		fields.Dom, fields.Dow = withStar(fields.Dom, words[2]), withStar(fields.Dow, words[4])
	}
	s := Schedule{fields: fields}
	if fields.Minute == 0 || s.match(time.Unix(0, 0).UTC()).IsZero() {
		return Schedule{}, errors.New("there is no such date")
	}
	return s, nil
}

// withStar corrects the star bit in the cron library's bit set for a day field. As in cron(8), the bit is set if
// the field starts with a star. The library differs: it clears the bit for a step such as */2. If the bit is set, a
// date must match both day fields (day of month and day of week). Otherwise matching one of them is enough.
func withStar(days uint64, field string) uint64 {
	const star = 1 << 63
	if strings.HasPrefix(field, "*") || strings.HasPrefix(field, "?") {
		return days | star
	}
	return days &^ star
}

// untilSunday matches weekday 7, and ranges that end with 7 or sun.
var untilSunday = lazyregexp.New(`^(?:7|([0-7]|sun|mon|tue|wed|thu|fri|sat)-(7|sun))(?:/([1-7]))?$`)

// sundayAsZero rewrites a weekday field so that Sunday is always day 0. crontab(5) also allows Sunday as the last
// day of the week, but the cron library rejects that form.
func sundayAsZero(field string) string {
	var days []string
	for part := range strings.SplitSeq(field, ",") {
		m := untilSunday().FindStringSubmatch(strings.ToLower(part))
		if m == nil {
			days = append(days, part)
			continue
		}
		first, err := strconv.Atoi(cmp.Or(m[1], "7"))
		if err != nil {
			first = slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, m[1])
		}
		if first == 0 && m[2] == "sun" { // sun-sun means only Sunday, whereas 0-7 means every day
			first = 7
		}
		step, _ := strconv.Atoi(cmp.Or(m[3], "1"))
		for day := first; day <= 7; day += step {
			days = append(days, strconv.Itoa(day%7))
		}
	}
	return strings.Join(days, ",")
}

// match returns the first time after t that matches the fields in t's time zone, or the zero time if there is none.
// The library searches only five years ahead, but it can take 40 years for February 29 to fall on a given weekday.
// match therefore repeats the search.
func (s Schedule) match(t time.Time) time.Time {
	for range 8 {
		if next := s.fields.Next(t); !next.IsZero() {
			return next
		}
		t = t.AddDate(5, 0, 0)
	}
	return time.Time{}
}

// Next returns the first time after t at which the schedule fires, or the zero time if it never does. An
// interval schedule fires at fixed multiples of the interval in UTC, regardless of when Next is called.
func (s Schedule) Next(t time.Time) time.Time {
	switch {
	case s.every > 0:
		return t.Truncate(s.every).Add(s.every)
	case s.fields == nil:
		return time.Time{}
	case s.fields.Hour&allHours == allHours:
		return s.match(t.In(s.zone))
	}
	// Given the real time zone, the cron library would drop skipped times and fire repeated times twice. Pass the
	// library wall-clock times labeled as UTC instead.
	for wall := s.match(t.UTC().Add(s.offset(t))); !wall.IsZero(); wall = s.match(wall) {
		if at := s.reached(wall); at.After(t) {
			return at
		}
	}
	return time.Time{}
}

// reached returns the instant at which the zone's clocks first show the given wall-clock time or skip it.
func (s Schedule) reached(wall time.Time) time.Time {
	const day = 24 * time.Hour
	before, after := s.offset(wall.Add(-day)), s.offset(wall.Add(day))
	for _, offset := range []time.Duration{before, after} {
		if at := wall.Add(-offset); s.offset(at) == offset {
			return at.In(s.zone)
		}
	}
	jump, _ := wall.Add(-before).In(s.zone).ZoneBounds()
	return jump
}

// offset is how far the zone is ahead of UTC at t.
func (s Schedule) offset(t time.Time) time.Duration {
	_, seconds := t.In(s.zone).Zone()
	return time.Duration(seconds) * time.Second
}
