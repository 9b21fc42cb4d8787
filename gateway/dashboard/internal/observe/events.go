package observe

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Events shows the most recent events of the page's subject, newest first. The parameters "q", "since" and "until"
// correspond to --filter, --since and --until of "muster events". "show" is "notable" for failures and users' actions,
// or "all". "show" defaults to "all" on the page of a single task. It also defaults to "all" if there is a filter, so
// that the filter matches as on the command line.
var Events = ui.Content{Template: Templates.Named("events"), Load: loadEvents, Refresh: ui.RefreshSlow}

// The values of the parameter "show".
const showNotable, showAll = "notable", "all"

// firstPaintEntries is the number of recent raft log entries that are searched for events when a live page first loads.
const firstPaintEntries = 256

// EventList is a list of events, newest first.
type EventList struct {
	Rows []EventRow
	// Gap is set if the requested older events are no longer retained.
	Gap *eventspb.Gap
	// More indicates that there may be more events than were requested.
	More bool
}

// EventRow is an event as the template "event-table" shows it.
type EventRow struct {
	*eventspb.Event
	Object ui.Link
	Status ui.Status
	// ByUser is set if the actor is a user, not a node or a manager.
	ByUser  bool
	Details []string
	// Repeats counts the earlier, equal events that this row represents. The first of them occurred at Since.
	Repeats int
	Since   *timestamppb.Timestamp
}

type eventsPage struct {
	EventList
	Show string
	// Partial is set if older events were not searched. The first live update searches them.
	Partial bool
}

func loadEvents(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	terms := strings.Fields(r.Param("q"))
	data := eventsPage{Show: showNotable}
	if len(terms) > 0 || s.Kind == whypb.Kind_KIND_TASK {
		data.Show = showAll
	}
	switch show := r.Param("show"); show {
	case "":
	case showNotable, showAll:
		data.Show = show
	default:
		return data, errtext.Invalidf("show %.64q: must be %s or %s", show, showNotable, showAll)
	}
	requested, err := spanOf(r)
	if err != nil {
		return data, err
	}
	read := NotableEvents
	if data.Show == showAll {
		read = allEvents
	}
	start := SearchStart(ctx, r)
	data.EventList, err = read(ctx, r, s, &eventspb.WatchEventsRequest{
		Filters: slices.Concat(s.EventFilters, terms), After: start, Since: requested.since, Until: requested.until, Tail: uint32(requested.tail),
	})
	data.Partial = start != nil && !data.More && data.Gap == nil
	return data, err
}

// allEvents labels each action with the name that "muster events" prints. The filter "event" takes the same names.
func allEvents(ctx context.Context, r *ui.Request, s *ui.Subject, request *eventspb.WatchEventsRequest) (EventList, error) {
	limit := int(request.GetTail())
	if request.GetAfter() != nil {
		request.Tail = 0 // with a tail, the leader would search further back than After
	}
	events, gap, err := ReadEvents(ctx, r, request)
	found := EventList{Gap: gap, More: len(events) >= limit}
	for _, e := range ui.First(limit, events) {
		if mayShow(r, e) {
			row := rowOf(e)
			row.Status.Text = e.GetAction()
			found.Rows = append(found.Rows, row)
		}
	}
	found.describe(r, s)
	return found, err
}

// ReadEvents returns the past events that match the request, newest first. It hides the commands of exec sessions from
// a viewer link.
func ReadEvents(ctx context.Context, r *ui.Request, request *eventspb.WatchEventsRequest) (events []*eventspb.Event, gap *eventspb.Gap, err error) {
	request.NoFollow = true
	err = client.FollowEvents(ctx, eventspb.NewEventServiceClient(r.Conn), request, func(response *eventspb.WatchEventsResponse) error {
		events, gap = append(events, response.GetEvents()...), cmp.Or(response.GetGap(), gap)
		return nil
	}, nil)
	slices.Reverse(events)
	for _, e := range events {
		if r.Link == session.Viewer && strings.HasPrefix(e.GetAction(), event.ExecStart+": ") {
			e.Action = event.ExecStart + ": " + ui.Hidden
		}
	}
	return events, gap, err
}

// SearchStart returns the position at which a live page starts to search for events, or nil for the oldest event. The
// leader decompresses every event that it examines, so the first response covers only the most recent log entries. If
// the URL has parameters, all events are searched, because the parameters may filter the events, or the request may
// come from a browser without JavaScript.
func SearchStart(ctx context.Context, r *ui.Request) *eventspb.Position {
	if r.Live || r.URL.RawQuery != "" {
		return nil
	}
	ctx, cancel := r.UntilFirstPaint(ctx)
	defer cancel()
	last, _ := lastIndex(ctx, r) // if the error persists, the search returns it
	if last <= firstPaintEntries {
		return nil
	}
	return &eventspb.Position{Index: last - firstPaintEntries}
}

// lastIndex returns the log index of the newest event that the user may read, or 0 if there is none.
func lastIndex(ctx context.Context, r *ui.Request) (uint64, error) {
	newest, _, err := ReadEvents(ctx, r, &eventspb.WatchEventsRequest{Tail: 1})
	if err != nil || len(newest) == 0 {
		return 0, err
	}
	return newest[0].GetPosition().GetIndex(), nil
}

// mayShow reports whether the session may see an event. Only admins may read audit and user events, but the cluster
// does not hide those events from a session that was started with a one-time link.
func mayShow(r *ui.Request, e *eventspb.Event) bool {
	return r.Admin || e.GetType() != event.Audit && e.GetType() != event.User
}

func rowOf(e *eventspb.Event) EventRow {
	return EventRow{Event: e, Status: statusOf(e), ByUser: isByUser(e), Since: e.GetTime()}
}

// describe adds the link and the details to each row.
func (l EventList) describe(r *ui.Request, s *ui.Subject) {
	type object struct{ kind, id string }
	removed := make(map[object]bool) // objects that a later event removed, and that have no page
	for i, row := range l.Rows {
		key := object{row.GetType(), row.GetId()}
		if action := row.GetAction(); action == event.Remove || action == event.Destroy {
			removed[key] = true
		}
		link := ui.Link{Text: cmp.Or(strings.TrimSuffix(row.GetName(), "."+row.GetId()), id.Short(row.GetId()))}
		if row.GetType() == event.Node && row.GetName() == "" { // a node that joins has not reported its hostname yet
			link.Text = s.NodeLink(row.GetId()).Text
			row.By = strings.Replace(row.GetBy(), row.GetId(), link.Text, 1)
		}
		gone := removed[key] || row.GetType() == event.Task && removed[object{event.Service, row.GetServiceId()}]
		if path := pathOf(row.Event); path != "" && !gone && r.Allows("GET", path) {
			link.Path = path
		}
		l.Rows[i].Object, l.Rows[i].Details = link, detailsOf(row.Event, row.Status.Text)
	}
}

// pathOf returns the page of an event's object, or "" if there is none.
func pathOf(e *eventspb.Event) string {
	switch kind := e.GetType(); kind {
	case event.Service, event.Task, event.Node, event.Network:
		return "/" + kind + "s/" + url.PathEscape(e.GetId())
	case event.Stack, event.Volume, event.Secret, event.Config, event.User:
		return "/" + kind + "s/" + url.PathEscape(e.GetName())
	case event.Image:
		return "/images"
	case event.Cluster:
		if strings.HasPrefix(e.GetAction(), "backup") {
			return "/backups"
		}
		return "/health"
	}
	return ""
}
