package observe

import (
	"cmp"
	"net/url"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/chart"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/usage"
)

// period is the time span of the charts or the timeline. The template "periods" renders its selector.
type period struct {
	chart.Span
	// Range is the value of the parameter "range", or its default. It is empty if "since" or "until" is set.
	Range string
	// filter is the parameter "q", which the selector keeps.
	filter string
}

// minuteLayout formats the limits of periods.
const minuteLayout = "Jan 02 15:04"

// periodOf reads the parameters "range", "since" and "until". "since" takes precedence over "range".
func periodOf(r *ui.Request, defaultRange string, now time.Time) (period, error) {
	p := period{Range: cmp.Or(r.Param("range"), defaultRange), filter: r.Param("q")}
	length, err := duration.Parse(p.Range)
	if err != nil || length < time.Minute || length > samples.Retention {
		return p, errtext.Invalidf("range %.64q: must be a duration from 1m to 7d", p.Range)
	}
	since, sinceErr := ui.TimeParam(r, "since")
	until, untilErr := ui.TimeParam(r, "until")
	if err := cmp.Or(sinceErr, untilErr); err != nil {
		return p, err
	}
	// A long period ends at a whole minute, so that the page does not change with each live update.
	if p.End = now; length > usage.Retention {
		p.End = now.Truncate(time.Minute).Add(time.Minute)
	}
	if until != nil && until.AsTime().Before(p.End) {
		p.End = until.AsTime()
	}
	if p.Start = p.End.Add(-length); since != nil {
		p.Start = since.AsTime()
	}
	if !p.Start.Before(p.End) {
		return p, errtext.Invalidf("since %.64q: must be earlier than until and now", r.Param("since"))
	}
	if since != nil || until != nil {
		p.Range = ""
	}
	return p, nil
}

// withinRetention moves the start of a selected period to the oldest possible sample, unless that would leave nothing.
func (p period) withinRetention(now time.Time) period {
	oldest := now.Add(-samples.Retention).Truncate(time.Minute)
	if p.Start.Before(oldest) && p.End.After(oldest) {
		p.Start = oldest
	}
	return p
}

func (p period) length() time.Duration { return p.End.Sub(p.Start) }

// isRecent reports whether the period ends now, and is covered by the samples of single tasks.
func (p period) isRecent() bool { return p.Range != "" && p.length() <= usage.Retention }

// step returns the step of the history, which gives a chart at most about one point for each of its pixels.
func (p period) step() time.Duration {
	const maxPoints = 360
	for _, step := range []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute} {
		if p.length() <= maxPoints*step {
			return step
		}
	}
	return 30 * time.Minute
}

// Choices returns the links of the selector.
func (p period) Choices() (links []ui.Link) {
	for _, choice := range [][2]string{{"15 minutes", "15m"}, {"Hour", "1h"}, {"Day", "24h"}, {"Week", "7d"}} {
		query := url.Values{"range": {choice[1]}}
		if p.filter != "" {
			query.Set("q", p.filter)
		}
		links = append(links, ui.Link{Text: choice[0], Path: "?" + query.Encode(), Current: choice[1] == p.Range})
	}
	return links
}

// Query returns the parameters that select the period on another page.
func (p period) Query() string {
	if p.Range != "" {
		return "?" + url.Values{"range": {p.Range}}.Encode()
	}
	return "?" + url.Values{"since": {p.Start.UTC().Format(time.RFC3339)}, "until": {p.End.UTC().Format(time.RFC3339)}}.Encode()
}

// String describes the period.
func (p period) String() string {
	return p.Start.UTC().Format(minuteLayout) + " to " + p.End.UTC().Format(minuteLayout) + " UTC"
}
