// Package eventmerge combines the events of a node's own objects with the events in its cluster's journal. The CLI and
// the Engine API share it.
//
// Past events are ordered by time. New events are delivered as they arrive, so that a cluster without a leader does not
// delay the node's events.
package eventmerge

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// retryDelay is the time between attempts to reach a source, such as a cluster that the node has not joined yet.
const retryDelay = time.Second

// Handler receives a batch of events and the node's current ID in its cluster. Calls are not concurrent. The first
// call may have no events. That call signals that the watch is established, so no later event will be missed. An
// event without a position is a node event.
type Handler func(r *eventspb.WatchEventsResponse, nodeID string) error

// Follow is like [client.FollowEvents], but adds the node's events if the caller may read them. It needs no cluster,
// and continues when the node joins or leaves one. The request must not set After.
func Follow(ctx context.Context, conn grpc.ClientConnInterface, request *eventspb.WatchEventsRequest, each Handler, interrupted func(error)) error {
	filter, err := event.ParseFilter(request.GetFilters())
	if err != nil {
		return err
	}
	f := &follower{conn: conn, request: proto.CloneOf(request), interrupted: interrupted, sink: sink{each: each, filter: filter}}
	if namesNode(request) {
		hostInfo, err := nodepb.NewLocalServiceClient(conn).DescribeMachine(ctx, &nodepb.DescribeMachineRequest{})
		if err != nil && !inaccessible(err) {
			return err
		}
		f.sink.nodeName = hostInfo.GetDescription().GetHostname()
	}
	var nodeSince *timestamppb.Timestamp
	if cmp.Or(request.GetSince(), request.GetUntil()) != nil || request.GetTail() > 0 || request.GetNoFollow() {
		split := time.Now()
		if until := request.GetUntil(); until != nil && until.AsTime().Before(split) {
			split, f.request.NoFollow = until.AsTime(), true
		}
		if err := f.replay(ctx, split); err != nil || f.request.GetNoFollow() {
			return err
		}
		f.request.Tail, nodeSince = 0, timestamppb.New(split.Add(time.Nanosecond))
	}
	group, ctx := errgroup.WithContext(ctx)
	registered := make(chan struct{})
	group.Go(func() error {
		return f.followNode(ctx, nodeSince, request.GetUntil(), sync.OnceFunc(func() { close(registered) }))
	})
	group.Go(func() error {
		<-registered
		return f.followCluster(ctx)
	})
	return group.Wait()
}

// inaccessible reports whether the caller cannot use a method. For example, the control port serves LocalService only
// to callers with a user's credential.
func inaccessible(err error) bool {
	return errdefs.IsPermissionDenied(err) || errdefs.IsNotImplemented(err)
}

func namesNode(request *eventspb.WatchEventsRequest) bool {
	return slices.ContainsFunc(request.GetFilters(), func(term string) bool { return strings.HasPrefix(term, event.Node+"=") })
}

type follower struct {
	conn        grpc.ClientConnInterface
	request     *eventspb.WatchEventsRequest // selects the journal events that have not been received yet
	interrupted func(error)
	sink        sink
	// reached is set once the daemon has responded. From then on, an open-ended stream waits for an unavailable daemon
	// to come back.
	reached bool
}

// replay delivers the past events. It reads the node's events first, because there are few of them.
func (f *follower) replay(ctx context.Context, split time.Time) error {
	var pending, tail []*eventspb.Event
	past := &standalonepb.WatchNodeEventsRequest{Since: cmp.Or(f.request.GetSince(), new(timestamppb.Timestamp)), Until: timestamppb.New(split)}
	err := readNode(ctx, f.conn, past, func(list []*eventspb.Event) error {
		pending = append(pending, list...)
		return nil
	})
	if err != nil {
		return err
	}
	each, limit := f.sink.each, int(f.request.GetTail())
	if limit > 0 {
		f.sink.each = func(r *eventspb.WatchEventsResponse, nodeID string) error {
			tail = append(tail, r.GetEvents()...)
			return each(&eventspb.WatchEventsResponse{Gap: r.GetGap()}, nodeID)
		}
	}
	err = f.readCluster(ctx, true, func(r *eventspb.WatchEventsResponse) error {
		r.Events, pending = interleave(r.GetEvents(), pending)
		return f.sink.deliver(r)
	})
	if err != nil && !call.IsNoCluster(err) && !call.IsLocked(err) {
		return err
	}
	err = f.sink.deliver(&eventspb.WatchEventsResponse{Events: pending})
	if f.sink.each = each; err != nil || limit == 0 {
		return err
	}
	return each(&eventspb.WatchEventsResponse{Events: tail[max(0, len(tail)-limit):]}, f.sink.nodeID)
}

// interleave merges pending events into list by time, up to the last event of list. It returns the merged events and
// the remaining pending events.
func interleave(list, pending []*eventspb.Event) (merged, rest []*eventspb.Event) {
	for _, e := range list {
		for len(pending) > 0 && pending[0].GetTime().AsTime().Before(e.GetTime().AsTime()) {
			merged, pending = append(merged, pending[0]), pending[1:]
		}
		merged = append(merged, e)
	}
	return merged, pending
}

// followCluster delivers the new events of the node's current cluster until the requested end time. It continues when
// the node leaves a cluster or joins another.
func (f *follower) followCluster(ctx context.Context) error {
	for {
		attempt := timestamppb.Now()
		switch err := f.readCluster(ctx, false, f.sink.deliver); {
		case call.IsNoCluster(err):
			// Discard the journal position, because it is not valid in the next cluster that the node joins.
			if f.request.GetAfter() != nil {
				attempt = timestamppb.Now()
			}
			f.request.After = nil
		case !call.IsLocked(err) && (!errdefs.IsUnavailable(err) || !f.reached || f.request.GetUntil() != nil):
			return err
		}
		if f.request.GetAfter() == nil && f.request.GetSince().AsTime().Before(attempt.AsTime()) {
			f.request.Since = attempt
		}
		if err := f.sink.deliver(new(eventspb.WatchEventsResponse)); err != nil {
			return err
		}
		if until := f.request.GetUntil(); until != nil && !time.Now().Before(until.AsTime()) {
			return nil
		}
		if !wait.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

// readCluster reads the journal of the node's current cluster, and records its position in the request.
func (f *follower) readCluster(ctx context.Context, noFollow bool, each func(*eventspb.WatchEventsResponse) error) error {
	status, err := nodepb.NewLocalServiceClient(f.conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil && !inaccessible(err) {
		return err
	}
	f.reached = true
	f.sink.setNodeID(status.GetNodeId())
	request := proto.CloneOf(f.request)
	request.NoFollow = noFollow
	if status.GetRole() == clusterpb.NodeRole_NODE_ROLE_WORKER && !namesNode(request) {
		request.Filters = append(request.Filters, event.Node+"="+status.GetNodeId()) // a worker may query only its own events
	}
	return client.FollowEvents(ctx, eventspb.NewEventServiceClient(f.conn), request, func(r *eventspb.WatchEventsResponse) error {
		f.request.After = r.GetCursor()
		return each(r)
	}, func(err error) {
		_ = f.sink.deliver(new(eventspb.WatchEventsResponse)) // the next delivery reports the error
		if f.interrupted != nil {
			f.interrupted(err)
		}
	})
}
