// Package schedule computes when a cron expression fires in a time zone.
//
// Daylight saving time changes are handled much as in cron(8). A time of day that the clocks skip
// fires at the moment they jump, and a repeated time fires only the first time. An expression that
// fires every hour keeps its interval, so it also fires in the repeated hour.
package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for managers and clients on machines without a zone database

	"github.com/containerd/errdefs"
	"github.com/robfig/cron/v3"

	"github.com/muster/muster/internal/text"
)

// Manual is the expression that never fires. Its job runs only on request.
const Manual = "@manual"

// Schedule is a parsed cron expression with its time zone.
type Schedule struct {
	// At most one of the fields every and fields is set. Manual has neither.
	every  time.Duration
	fields *cron.SpecSchedule
	zone   *time.Location
}

const (
	forms = `use "MINUTE HOUR DAY MONTH WEEKDAY" as in crontab, @hourly, @daily, @weekly, @monthly, @yearly, @manual or "@every DURATION"`
	// maxLength is enough to list every value of every field.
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
		every, err := time.ParseDuration(interval)
		if err != nil || every < time.Second || every%time.Second != 0 {
			return Schedule{}, errors.New("use an interval of whole seconds, such as 30s or 1h30m")
		}
		return Schedule{every: every}, nil
	}
	parsed, err := cron.ParseStandard(sundayAsZero(expression))
	fields, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return Schedule{}, fmt.Errorf("%w; %s", err, forms)
	}
	// The library searches only five years ahead. The five years after the Unix epoch include a leap day.
	if fields.Minute == 0 || fields.Next(time.Unix(0, 0).UTC()).IsZero() {
		return Schedule{}, errors.New("there is no such date")
	}
	return Schedule{fields: fields}, nil
}

// weekdaySeven matches weekday 7, and ranges that end with it.
var weekdaySeven = regexp.MustCompile(`^(?:([0-7])-)?7(?:/([1-7]))?$`)

// sundayAsZero rewrites weekday 7, which crontab(5) allows and the library does not.
func sundayAsZero(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != 5 {
		return expression
	}
	var days []string
	for part := range strings.SplitSeq(fields[4], ",") {
		m := weekdaySeven.FindStringSubmatch(part)
		if m == nil {
			days = append(days, part)
			continue
		}
		first, _ := strconv.Atoi(cmp.Or(m[1], "7"))
		step, _ := strconv.Atoi(cmp.Or(m[2], "1"))
		for day := first; day <= 7; day += step {
			days = append(days, strconv.Itoa(day%7))
		}
	}
	fields[4] = strings.Join(days, ",")
	return strings.Join(fields, " ")
}

// Next returns the first time after t at which the schedule fires, or the zero time if it does not
// within five years. An interval fires at its multiples in UTC, regardless of when Next is called.
func (s Schedule) Next(t time.Time) time.Time {
	switch {
	case s.every > 0:
		return t.Truncate(s.every).Add(s.every)
	case s.fields == nil:
		return time.Time{}
	case s.fields.Hour&allHours == allHours:
		return s.fields.Next(t.In(s.zone))
	}
	// Given the real time zone, the cron library would drop skipped times and fire repeated ones twice.
	// Pass it wall-clock times labeled as UTC instead.
	for wall := s.fields.Next(t.UTC().Add(s.offset(t))); !wall.IsZero(); wall = s.fields.Next(wall) {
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
