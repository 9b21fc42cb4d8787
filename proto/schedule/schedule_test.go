package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
)

func TestNext(t *testing.T) {
	// The first entry of times is the start time. The schedule fires at each of the remaining entries.
	tests := []struct{ name, expression, zone, times string }{
		{"UTC by default", "@daily", "", "2026-01-01T00:00Z 2026-01-02T00:00Z"},
		{"weekdays", "0 9 * * mon-fri", "Asia/Kolkata", "2026-01-02T00:00Z 2026-01-02T09:00+05:30 2026-01-05T09:00+05:30"},
		{"day or weekday", "0 0 13 * fri", "", "2026-01-08T00:00Z 2026-01-09T00:00Z 2026-01-13T00:00Z"},
		{"Sunday is 7", "0 0 * * 1,7", "", "2026-01-01T00:00Z 2026-01-04T00:00Z 2026-01-05T00:00Z 2026-01-11T00:00Z"},
		{"until Sunday", "0 0 * * 5-7/2", "", "2026-01-01T00:00Z 2026-01-02T00:00Z 2026-01-04T00:00Z 2026-01-09T00:00Z"},
		{"until Sunday by name", "0 3 * * FRI-sun", "", "2026-01-01T00:00Z 2026-01-02T03:00Z 2026-01-03T03:00Z 2026-01-04T03:00Z 2026-01-09T03:00Z"},
		{"from a name to 7", "0 0 * * sat-7", "", "2026-01-01T00:00Z 2026-01-03T00:00Z 2026-01-04T00:00Z 2026-01-10T00:00Z"},
		{"from a number to Sunday", "0 0 * * 2,5-sun/2", "", "2026-01-01T00:00Z 2026-01-02T00:00Z 2026-01-04T00:00Z 2026-01-06T00:00Z"},
		{"from Sunday to Sunday", "0 0 * * sun-sun", "", "2026-01-01T00:00Z 2026-01-04T00:00Z 2026-01-11T00:00Z"},
		{"first Sunday", "0 0 1-7 * */7", "", "2026-01-01T00:00Z 2026-01-04T00:00Z 2026-02-01T00:00Z 2026-03-01T00:00Z"},
		{"odd Mondays", "0 0 */2 * mon", "", "2026-01-01T00:00Z 2026-01-05T00:00Z 2026-01-19T00:00Z 2026-02-09T00:00Z"},
		{"odd days or Mondays", "0 0 1-31/2 * mon", "", "2026-01-10T00:00Z 2026-01-11T00:00Z 2026-01-12T00:00Z 2026-01-13T00:00Z"},
		{"only a leading star counts", "0 0 1,* * mon", "", "2026-01-01T00:00Z 2026-01-02T00:00Z"},
		{"leap day on a Sunday", "0 0 29 2 */7", "", "2026-01-01T00:00Z 2032-02-29T00:00Z 2060-02-29T00:00Z 2088-02-29T00:00Z 2128-02-29T00:00Z"},
		{"leap day", "0 0 29 2 *", "", "2026-01-01T00:00Z 2028-02-29T00:00Z 2032-02-29T00:00Z"},
		{"days", "@every 2d", "", "2026-01-01T00:10Z 2026-01-03T00:00Z 2026-01-05T00:00Z"},
		{"interval", "@every 90m", "", "2026-01-01T00:10Z 2026-01-01T01:30Z 2026-01-01T03:00Z"},
		{"skipped time", "30 2 * * *", "Europe/Berlin", "2026-03-28T02:30+01:00 2026-03-29T03:00+02:00 2026-03-30T02:30+02:00"},
		{"skipped times fire once", "0,30 2,3 * * *", "Europe/Berlin", "2026-03-29T00:00Z 2026-03-29T03:00+02:00 2026-03-29T03:30+02:00"},
		{"skipped midnight", "@daily", "America/Santiago", "2026-09-05T12:00Z 2026-09-06T01:00-03:00 2026-09-07T00:00-03:00"},
		{"skipped half hour", "15 2 * * *", "Australia/Lord_Howe", "2026-10-03T00:00Z 2026-10-04T02:30+11:00 2026-10-05T02:15+11:00"},
		{"repeated time", "30 1 * * *", "America/New_York", "2026-11-01T00:00Z 2026-11-01T01:30-04:00 2026-11-02T01:30-05:00"},
		{"starting in the repeated hour", "30 2 * * *", "Europe/Berlin", "2026-10-25T02:10+01:00 2026-10-26T02:30+01:00"},
		{"hourly in spring", "30 * * * *", "Europe/Berlin", "2026-03-29T01:30+01:00 2026-03-29T03:30+02:00"},
		{"hourly in autumn", "30 * * * *", "Europe/Berlin", "2026-10-25T02:00+02:00 2026-10-25T02:30+02:00 2026-10-25T02:30+01:00"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, err := Parse(tt.expression, tt.zone)
			if err != nil {
				t.Fatal(err)
			}
			var last time.Time
			for field := range strings.FieldsSeq(tt.times) {
				want, err := time.Parse("2006-01-02T15:04Z07:00", field)
				if err != nil {
					t.Fatal(err)
				}
				if !last.IsZero() && !s.Next(last).Equal(want) {
					t.Errorf("after %v it fires at %v, want %v", last, s.Next(last), want)
				}
				last = want
			}
		})
	}
}

func TestParseErrors(t *testing.T) {
	for _, tt := range []struct{ expression, zone, want string }{
		{"", "", "as in crontab"},
		{"* * * * * *", "", "exactly 5 fields"},
		{"60 * * * *", "", "above maximum (59)"},
		{"@reboot", "", "@hourly"},
		{"0 0 30 2 *", "", "no such date"},
		{"0 0 30 2 */2", "", "no such date"},
		{"0 0 * * sat-mon", "", "beyond end of range"},
		{", * * * *", "", "no such date"},
		{"@every 0s", "", "whole seconds"},
		{"@every 1500ms", "", "whole seconds"},
		{"TZ=UTC", "", "--time-zone"}, // the cron library would panic on this input
		{strings.Repeat("1,", 300) + "1 * * * *", "", "at most 512"},
		{"@daily", "Mars/Olympus", `time zone "Mars/Olympus"`},
		{"@daily", "Local", "IANA"},
		{"@daily", "../../etc/passwd", "IANA"},
	} {
		if _, err := Parse(tt.expression, tt.zone); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Parse(%q, %q): %v, want %q", tt.expression, tt.zone, err, tt.want)
		}
	}
}
