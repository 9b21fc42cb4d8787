package eventmerge

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// followNode delivers the node's new events, and resumes after a restart of the daemon. It calls the "registered"
// callback at least once: when the node has confirmed the watch, or when the first attempt has failed.
func (f *follower) followNode(ctx context.Context, since, until *timestamppb.Timestamp, registered func()) error {
	for started := timestamppb.Now(); ; since = cmp.Or(since, started) {
		err := readNode(ctx, f.conn, &standalonepb.WatchNodeEventsRequest{Since: since, Until: until}, func(list []*eventspb.Event) error {
			if registered(); len(list) == 0 {
				return nil
			}
			since = timestamppb.New(list[len(list)-1].GetTime().AsTime().Add(time.Nanosecond))
			return f.sink.deliver(&eventspb.WatchEventsResponse{Events: list})
		})
		if registered(); !errdefs.IsUnavailable(err) && !errdefs.IsCanceled(err) || !wait.Sleep(ctx, retryDelay) {
			return err
		}
	}
}

// readNode reads one stream to its end. A caller that is not allowed to read node events receives no events.
func readNode(ctx context.Context, conn grpc.ClientConnInterface, r *standalonepb.WatchNodeEventsRequest, each func([]*eventspb.Event) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := standalonepb.NewNodeEventServiceClient(conn).WatchNodeEvents(ctx, r)
	for err == nil {
		var response *standalonepb.WatchNodeEventsResponse
		if response, err = stream.Recv(); err == nil {
			err = each(response.GetEvents())
		}
	}
	// Ignore these errors. They come from a daemon that does not serve node events and therefore treats the request as
	// a call to the cluster.
	unserved := call.IsOnWorker(err) || call.IsNoCluster(err) || call.IsLocked(err)
	if errors.Is(err, io.EOF) || inaccessible(err) || unserved {
		return nil
	}
	return err
}

// Filterable returns an event in the form that an [event.Filter] expects. In a node event, a container counts as a
// task, and the label filter applies to all attributes, as in Docker.
func Filterable(e *eventspb.Event) *eventspb.Event {
	if e.GetPosition() != nil {
		return e
	}
	e = proto.CloneOf(e)
	if e.GetType() == "container" {
		e.Type = event.Task
	}
	e.Labels = maps.Collect(maps.All(e.GetLabels()))
	maps.Copy(e.GetLabels(), e.GetAttributes())
	maps.Copy(e.GetLabels(), event.Details(e))
	return e
}
