package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// joinPollInterval is how often an event stream checks whether its node has joined a cluster, while the
// node is not in one.
const joinPollInterval = time.Second

// events streams events until the client disconnects, the "until" time is reached, or the node
// leaves its cluster.
func (h handlers) events(ctx context.Context, c *rest.Call) error {
	request, filter, err := eventQuery(c)
	if err != nil {
		return err
	}
	// Once clients have the headers, they assume that they will miss no later event.
	out := sync.OnceValue(c.JSONStream)
	status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err == nil && status.GetNodeId() == "" {
		request.Since = cmp.Or(request.GetSince(), timestamppb.Now())
		out()
		status, err = h.awaitCluster(ctx, request.GetUntil())
	}
	if err != nil || status.GetNodeId() == "" {
		return err
	}
	if status.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
		request.Filters = []string{event.Node + "=" + status.GetNodeId()} // a worker may query only its own events
	}
	err = client.FollowEvents(ctx, eventspb.NewEventServiceClient(h.conn), request, func(r *eventspb.WatchEventsResponse) error {
		return sendEvents(out(), r.GetEvents(), status.GetNodeId(), filter)
	}, nil)
	if call.IsNoCluster(err) {
		return nil
	}
	return err
}

func eventQuery(c *rest.Call) (request *eventspb.WatchEventsRequest, filter eventFilter, err error) {
	since, sinceErr := c.Time("since")
	until, untilErr := c.Time("until")
	values, err := c.Filters(append(event.FilterKeys(), "daemon", "plugin")...)
	if err := cmp.Or(sinceErr, untilErr, err); err != nil {
		return nil, filter, err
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

// awaitCluster returns the node's status once the node is in a cluster or the until time is
// reached.
func (h handlers) awaitCluster(ctx context.Context, until *timestamppb.Timestamp) (*nodepb.GetStatusResponse, error) {
	for {
		status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
		if err != nil || status.GetNodeId() != "" || until != nil && !time.Now().Before(until.AsTime()) {
			return status, err
		}
		if !wait.Sleep(ctx, joinPollInterval) {
			return nil, ctx.Err()
		}
	}
}

func sendEvents(out *json.Encoder, list []*eventspb.Event, nodeID string, filter eventFilter) error {
	for _, e := range list {
		if shown, ok := translate(e, nodeID); ok && filter.match(shown) {
			if err := out.Encode(shown.message()); err != nil {
				return err
			}
		}
	}
	return nil
}
