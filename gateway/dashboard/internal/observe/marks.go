package observe

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/chart"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// maxChartMarks is the number of deploys that the charts show, and also the number of findings.
	maxChartMarks = 300
	// maxMarkLabel is the length of a mark's text in a tooltip, in characters.
	maxMarkLabel = 160
)

// marks is the part of a timeline that the charts show.
type marks struct {
	// entries are the deploys and findings, oldest first.
	entries []*eventspb.TimelineEntry
	// omissions describe why entries may be missing.
	omissions []string
}

// loadMarks returns the marks of a subject. For a node, it includes the deploys of the whole cluster, from which
// [deploysOn] selects.
func loadMarks(ctx context.Context, r *ui.Request, s *ui.Subject, p period) (marks, error) {
	own, err := getTimeline(ctx, r, timelineRequest(s), p)
	m := marks{omissions: slices.Concat(own.GetWarnings(), describeTimelineGaps(own))}
	m.entries = slices.DeleteFunc(own.GetEntries(), func(e *eventspb.TimelineEntry) bool { return !isMark(s, e) })
	if err != nil || s.Kind != whypb.Kind_KIND_NODE {
		return m, err
	}
	all, err := getTimeline(ctx, r, new(eventspb.GetTimelineRequest), p)
	m.omissions = slices.Concat(own.GetWarnings(), describeTimelineGaps(all)) // it has the node's gaps too
	deploys := slices.DeleteFunc(all.GetEntries(), func(e *eventspb.TimelineEntry) bool { return !isDeploy(e) })
	m.entries = append(slices.DeleteFunc(m.entries, isDeploy), deploys...)
	slices.SortStableFunc(m.entries, func(a, b *eventspb.TimelineEntry) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return m, err
}

func describeTimelineGaps(response *eventspb.GetTimelineResponse) (lines []string) {
	for _, e := range response.GetEntries() {
		if e.GetKind() == eventspb.TimelineEntry_KIND_GAP {
			lines = append(lines, "from "+e.GetTime().AsTime().Format(minuteLayout)+", "+e.GetDescription())
		}
	}
	return lines
}

func isMark(s *ui.Subject, e *eventspb.TimelineEntry) bool {
	if route := s.Route.GetRoute().GetRoute(); route != nil && e.GetType() == "route" {
		if e.GetName() != route.GetHost() && e.GetName() != strings.TrimSuffix(spec.RouteName(route), "/") {
			return false
		}
	}
	return isDeploy(e) || e.GetKind() == eventspb.TimelineEntry_KIND_FINDING
}

// deploysOn removes the deploys of the stacks and services that have no samples among the series of a node.
func deploysOn(series []*samplespb.Series, entries []*eventspb.TimelineEntry) []*eventspb.TimelineEntry {
	present := make(map[[2]string]bool)
	for _, s := range series {
		if len(s.GetNodeIds()) > 0 {
			present[[2]string{event.Service, s.GetSubject().GetName()}] = true
			present[[2]string{event.Stack, s.GetSubject().GetStack()}] = true
		}
	}
	return slices.DeleteFunc(entries, func(e *eventspb.TimelineEntry) bool {
		return isDeploy(e) && !present[[2]string{e.GetType(), e.GetName()}]
	})
}

// axisOf marks the latest deploys, and the findings that ended last or continue. Each kind has its own limit, so that
// frequent deploys do not displace an outage.
func axisOf(p period, entries []*eventspb.TimelineEntry) chart.Axis {
	var deploys, findings []chart.Mark
	for _, e := range entries {
		if isDeploy(e) {
			deploys = append(deploys, markOf(p, e))
		} else {
			findings = append(findings, markOf(p, e))
		}
	}
	latest := func(all []chart.Mark) []chart.Mark {
		slices.SortStableFunc(all, func(a, b chart.Mark) int { return cmp.Compare(a.End, b.End) })
		return all[max(0, len(all)-maxChartMarks):]
	}
	axis := chart.Axis{Span: p.Span, Marks: slices.Concat(latest(deploys), latest(findings))}
	slices.SortStableFunc(axis.Marks, func(a, b chart.Mark) int { return cmp.Compare(a.Start, b.Start) })
	return axis
}

func markOf(p period, e *eventspb.TimelineEntry) chart.Mark {
	m := chart.Mark{Shape: "change", Start: e.GetTime().GetSeconds(), End: e.GetTime().GetSeconds()}
	m.Label = human.Ellipsis(e.GetType()+" "+e.GetName()+": "+e.GetDescription(), maxMarkLabel)
	if e.GetBy() != "" {
		m.Label += ", by " + e.GetBy()
	}
	if isDeploy(e) {
		return m
	}
	m.Shape, m.End = "warning", p.End.Unix()
	if e.GetSeverity() == finding.SeverityError {
		m.Shape = "error"
	}
	if e.GetEndedAt() != nil {
		m.End = e.GetEndedAt().GetSeconds()
	}
	return m
}
