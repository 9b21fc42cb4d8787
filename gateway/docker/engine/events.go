package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client/eventmerge"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// events streams events until the client disconnects or the "until" time is reached.
func (h handlers) events(ctx context.Context, c *rest.Call) error {
	request, filter, err := eventQuery(c)
	if err != nil {
		return err
	}
	// Send the headers only after the watch has started. Once clients have the headers, they assume that they will miss
	// no later event.
	out := sync.OnceValue(c.JSONStream)
	volumes := make(volumeHistory)
	return eventmerge.Follow(ctx, h.conn, request, func(r *eventspb.WatchEventsResponse, nodeID string) error {
		return sendEvents(out(), r.GetEvents(), nodeID, filter, volumes)
	}, nil)
}

func eventQuery(c *rest.Call) (request *eventspb.WatchEventsRequest, filter eventFilter, err error) {
	since, sinceErr := c.Time("since")
	until, untilErr := c.Time("until")
	values, err := c.Filters(append(event.FilterKeys(), "daemon", "plugin")...)
	if err := cmp.Or(sinceErr, untilErr, err); err != nil {
		return nil, filter, err
	}
	if !until.IsZero() && since.After(until) {
		return nil, filter, rest.Invalidf("`since` time (%s) cannot be after `until` time (%s)", c.Query.Get("since"), c.Query.Get("until"))
	}
	request = new(eventspb.WatchEventsRequest)
	if !since.IsZero() {
		request.Since = timestamppb.New(since)
	}
	if !until.IsZero() {
		request.Until = timestamppb.New(until)
	}
	filter, err = newEventFilter(values)
	return request, filter, err
}

func sendEvents(out *json.Encoder, list []*eventspb.Event, nodeID string, filter eventFilter, volumes volumeHistory) error {
	for _, e := range list {
		shown, ok := fromNode(e), true
		if e.GetPosition() != nil {
			shown, ok = translate(e, nodeID)
		}
		if ok && !volumes.repeats(shown) && filter.match(shown) {
			if err := out.Encode(shown.message()); err != nil {
				return err
			}
		}
	}
	return nil
}
