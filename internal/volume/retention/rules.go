package retention

import (
	"fmt"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// A Rule keeps the newest backup in each of the latest periods that have one.
type Rule struct {
	Reason  Reason
	Periods uint32
	// Period identifies the period of a time. If it is nil, each backup is a period.
	Period func(time.Time) string
}

// Rules returns the rules of a retention, or none if it keeps all backups. An unknown time zone counts as UTC.
func Rules(keep *clusterpb.BackupRetention, timeZone string) []Rule {
	zone, err := time.LoadLocation(timeZone)
	if err != nil {
		zone = time.UTC
	}
	by := func(layout string) func(time.Time) string {
		return func(t time.Time) string { return t.In(zone).Format(layout) }
	}
	return slices.DeleteFunc([]Rule{
		{"last", keep.GetLast(), nil},
		{"hourly", keep.GetHourly(), by("2006-01-02 15 -0700")},
		{"daily", keep.GetDaily(), by(time.DateOnly)},
		{"weekly", keep.GetWeekly(), func(t time.Time) string { return fmt.Sprint(t.In(zone).ISOWeek()) }},
		{"monthly", keep.GetMonthly(), by("2006-01")},
		{"yearly", keep.GetYearly(), by("2006")},
	}, func(r Rule) bool { return r.Periods == 0 })
}

// Select returns the items that a rule keeps, newest first. The list is ordered by time, oldest first.
func Select[T any](r Rule, list []T, at func(T) time.Time) (kept []T) {
	seen := make(map[string]bool)
	for _, item := range slices.Backward(list) {
		if uint32(len(kept)) == r.Periods {
			break
		}
		if r.Period != nil {
			period := r.Period(at(item))
			if seen[period] {
				continue
			}
			seen[period] = true
		}
		kept = append(kept, item)
	}
	return kept
}
