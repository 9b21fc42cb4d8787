package observe

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Timeline lists the history of the cluster, a stack, a service or a node, newest first.
var Timeline = ui.Content{Template: Templates.Named("timeline"), Load: loadTimeline, Refresh: ui.RefreshSlow}

type timeline struct {
	ui.List[timelineRow]
	Period   period
	Warnings []string
}

// timelineRow is an entry in the template "timeline-table". The object is not a link, because it may have been removed.
type timelineRow struct {
	*eventspb.TimelineEntry
	Status ui.Status
}

// Texts returns the texts that a search matches.
func (t timelineRow) Texts() []string {
	return []string{t.Status.Text, t.GetType(), t.GetName(), t.GetCode(), t.GetDescription(), t.GetBy()}
}

func loadTimeline(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	p, err := periodOf(r, "7d", time.Now())
	if err != nil {
		return nil, err
	}
	response, err := getTimeline(ctx, r, timelineRequest(s), p)
	if err != nil {
		return nil, err
	}
	return timeline{ui.Search(r, timelineRows(response.GetEntries())), p, response.GetWarnings()}, nil
}

// timelineRequest selects the timeline of a subject. A task has that of its service, and a route that of its owner.
func timelineRequest(s *ui.Subject) *eventspb.GetTimelineRequest {
	switch owner := s.Route.GetRoute(); {
	case s.Stack != nil:
		return &eventspb.GetTimelineRequest{Type: event.Stack, Name: s.Title}
	case s.Service != nil:
		return &eventspb.GetTimelineRequest{Type: event.Service, Name: s.Service.GetId()}
	case s.Kind == whypb.Kind_KIND_TASK:
		return &eventspb.GetTimelineRequest{Type: event.Service, Name: s.Tasks[0].GetServiceId()}
	case s.Kind == whypb.Kind_KIND_NODE:
		return &eventspb.GetTimelineRequest{Type: event.Node, Name: s.SortedNodes()[0].GetId()}
	case owner.GetBalancer():
		return &eventspb.GetTimelineRequest{Type: event.Stack, Name: owner.GetStack()}
	case len(s.ServiceIDs) > 0:
		return &eventspb.GetTimelineRequest{Type: event.Service, Name: s.ServiceIDs[0]}
	}
	return new(eventspb.GetTimelineRequest)
}

func getTimeline(ctx context.Context, r *ui.Request, request *eventspb.GetTimelineRequest, p period) (*eventspb.GetTimelineResponse, error) {
	if request.Since = timestamppb.New(p.Start); p.Range == "" {
		request.Until = timestamppb.New(p.End)
	}
	return eventspb.NewEventServiceClient(r.Conn).GetTimeline(ctx, request)
}

// timelineRows reverses the order of entries.
func timelineRows(entries []*eventspb.TimelineEntry) (rows []timelineRow) {
	for _, e := range slices.Backward(entries) {
		rows = append(rows, timelineRow{e, ui.Status{Text: kindName(e), Tone: entryTone(e)}})
	}
	return rows
}

// kindName returns the kind of an entry, or the severity of a finding.
func kindName(e *eventspb.TimelineEntry) string {
	if e.GetKind() == eventspb.TimelineEntry_KIND_FINDING {
		return finding.SeverityName(&clusterpb.Finding{Severity: e.GetSeverity()})
	}
	return strings.ToLower(strings.TrimPrefix(e.GetKind().String(), "KIND_"))
}

func entryTone(e *eventspb.TimelineEntry) ui.Tone {
	switch {
	case e.GetKind() == eventspb.TimelineEntry_KIND_RESOLVED:
		return ui.Good
	case e.GetKind() == eventspb.TimelineEntry_KIND_GAP:
		return ui.Muted
	case e.GetSeverity() == finding.SeverityError:
		return ui.Bad
	case e.GetSeverity() == finding.SeverityWarning:
		return ui.Warn
	case isDeploy(e):
		return ui.Busy
	}
	return ui.Idle
}

func isDeploy(e *eventspb.TimelineEntry) bool {
	return e.GetKind() == eventspb.TimelineEntry_KIND_DEPLOY || e.GetKind() == eventspb.TimelineEntry_KIND_ROLLBACK
}
