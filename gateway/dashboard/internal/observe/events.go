package observe

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
)

// Events shows the most recent events of the page's subject, newest first. The parameters "q", "since" and "until"
// correspond to --filter, --since and --until of "muster events".
var Events = ui.Content{Template: Templates.Named("events"), Load: loadEvents, Refresh: ui.RefreshSlow}

type EventList struct {
	Rows []EventRow
	// Gap is set if the requested older events are no longer retained.
	Gap *eventspb.Gap
	// More indicates that there may be more events than were requested.
	More bool
}

type EventRow struct {
	*eventspb.Event
	Object  ui.Link
	Details []string
}

func loadEvents(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	asked, err := spanOf(r)
	if err != nil {
		return EventList{}, err
	}
	return ReadEvents(ctx, r, &eventspb.WatchEventsRequest{
		Filters: slices.Concat(s.EventFilters, strings.Fields(r.Param("q"))), Since: asked.since, Until: asked.until, Tail: uint32(asked.tail),
	})
}

// ReadEvents returns the past events that match the request. The request must set a tail.
func ReadEvents(ctx context.Context, r *ui.Request, request *eventspb.WatchEventsRequest) (found EventList, err error) {
	request.NoFollow = true
	err = client.FollowEvents(ctx, eventspb.NewEventServiceClient(r.Conn), request, func(response *eventspb.WatchEventsResponse) error {
		found.Gap = cmp.Or(response.GetGap(), found.Gap)
		for _, e := range response.GetEvents() {
			if r.Admin || e.GetType() != event.Audit && e.GetType() != event.User {
				found.Rows = append(found.Rows, EventRow{e, objectOf(e), human.Pairs(e.GetAttributes())})
			}
		}
		return nil
	}, nil)
	slices.Reverse(found.Rows)
	found.More = len(found.Rows) >= int(request.GetTail())
	return found, err
}

func objectOf(e *eventspb.Event) ui.Link {
	object := ui.Link{Text: cmp.Or(strings.TrimSuffix(e.GetName(), "."+e.GetId()), id.Short(e.GetId()))}
	sections := map[string]string{event.Service: "/services/", event.Task: "/tasks/", event.Node: "/nodes/", event.Network: "/networks/"}
	if section, ok := sections[e.GetType()]; ok {
		object.Path = section + e.GetId()
	}
	return object
}
