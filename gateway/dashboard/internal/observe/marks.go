package observe

import (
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
	// maxChartMarks is the number of entries that the charts show. The newest are kept.
	maxChartMarks = 300
	// maxMarkLabel is the length of a mark's text in a tooltip, in characters.
	maxMarkLabel = 160
)

// loadMarks returns the deploys and findings of a subject, oldest first. For a node, it includes the deploys of the whole
// cluster, from which [deploysOn] selects.
func loadMarks(ctx context.Context, r *ui.Request, s *ui.Subject, p period) ([]*eventspb.TimelineEntry, error) {
	own, err := getTimeline(ctx, r, timelineRequest(s), p)
	entries := slices.DeleteFunc(own.GetEntries(), func(e *eventspb.TimelineEntry) bool { return !isMark(s, e) })
	if err != nil || s.Kind != whypb.Kind_KIND_NODE {
		return entries, err
	}
	all, err := getTimeline(ctx, r, new(eventspb.GetTimelineRequest), p)
	entries = append(slices.DeleteFunc(entries, isDeploy), slices.DeleteFunc(all.GetEntries(), func(e *eventspb.TimelineEntry) bool { return !isDeploy(e) })...)
	slices.SortStableFunc(entries, func(a, b *eventspb.TimelineEntry) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return entries, err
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

func axisOf(p period, entries []*eventspb.TimelineEntry) chart.Axis {
	axis := chart.Axis{Span: p.Span}
	for _, e := range entries[max(0, len(entries)-maxChartMarks):] {
		m := chart.Mark{Shape: "change", Start: e.GetTime().GetSeconds(), End: e.GetTime().GetSeconds()}
		m.Label = human.Ellipsis(e.GetType()+" "+e.GetName()+": "+e.GetDescription(), maxMarkLabel)
		if e.GetBy() != "" {
			m.Label += ", by " + e.GetBy()
		}
		if !isDeploy(e) {
			m.Shape, m.End = "warning", p.End.Unix()
			if e.GetSeverity() == finding.SeverityError {
				m.Shape = "error"
			}
			if e.GetEndedAt() != nil {
				m.End = e.GetEndedAt().GetSeconds()
			}
		}
		axis.Marks = append(axis.Marks, m)
	}
	return axis
}
