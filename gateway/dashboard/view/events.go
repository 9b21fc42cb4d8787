package view

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
)

// Events shows the most recent events of the page's subject, newest first. The parameters "q", "since" and "until"
// correspond to --filter, --since and --until of "muster events".
var Events = Content{template: "events", load: loadEvents, Refresh: refreshSlow}

type events struct {
	Rows []eventRow
	// Gap is set if the requested older events are no longer retained.
	Gap *eventspb.Gap
	// More indicates that there may be more events than were requested.
	More bool
}

type eventRow struct {
	*eventspb.Event
	Object  link
	Details []string
}

func loadEvents(ctx context.Context, r *Request, s *Subject) (any, error) {
	asked, err := spanOf(r)
	if err != nil {
		return events{}, err
	}
	return readEvents(ctx, r, &eventspb.WatchEventsRequest{
		Filters: slices.Concat(s.EventFilters, strings.Fields(r.Param("q"))), Since: asked.since, Until: asked.until, Tail: uint32(asked.tail),
	})
}

// readEvents returns the past events that match the request. The request must set a tail.
func readEvents(ctx context.Context, r *Request, request *eventspb.WatchEventsRequest) (found events, err error) {
	request.NoFollow = true
	err = client.FollowEvents(ctx, eventspb.NewEventServiceClient(r.Conn), request, func(response *eventspb.WatchEventsResponse) error {
		found.Gap = cmp.Or(response.GetGap(), found.Gap)
		for _, e := range response.GetEvents() {
			if r.Admin || e.GetType() != event.Audit && e.GetType() != event.User {
				found.Rows = append(found.Rows, eventRow{e, objectOf(e), human.Pairs(e.GetAttributes())})
			}
		}
		return nil
	}, nil)
	slices.Reverse(found.Rows)
	found.More = len(found.Rows) >= int(request.GetTail())
	return found, err
}

func objectOf(e *eventspb.Event) link {
	object := link{Text: cmp.Or(strings.TrimSuffix(e.GetName(), "."+e.GetId()), id.Short(e.GetId()))}
	sections := map[string]string{event.Service: "/services/", event.Task: "/tasks/", event.Node: "/nodes/", event.Network: "/networks/"}
	if section, ok := sections[e.GetType()]; ok {
		object.Path = section + e.GetId()
	}
	return object
}
