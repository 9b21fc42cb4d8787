// Package nodeevents keeps the recent events of a node's own objects, and streams them to clients.
package nodeevents

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	eventspb "github.com/muster/muster/proto/events/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Retained is the number of events that a Log keeps.
const Retained = 4096

// maxBatch limits the events in one message.
const maxBatch = 16

// Log implements NodeEventService. The zero value is an empty log.
type Log struct {
	standalonepb.UnimplementedNodeEventServiceServer

	mu      sync.Mutex
	events  []*eventspb.Event
	dropped int           // the number of events before events[0]
	added   chan struct{} // closed by the next Publish; nil without a watcher
}

// Publish sets the event's time and appends it. It does not block, and the caller must not modify the event
// afterward. A nil Log discards the event.
func (l *Log) Publish(e *eventspb.Event) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Time = timestamppb.Now()
	if l.events = append(l.events, e); len(l.events) > Retained {
		l.events, l.dropped = l.events[1:], l.dropped+1
	}
	if l.added != nil {
		close(l.added)
		l.added = nil
	}
}

// snapshot returns the retained events, the number of events before them, and a channel that the next Publish closes.
func (l *Log) snapshot() (events []*eventspb.Event, dropped int, added <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.added == nil {
		l.added = make(chan struct{})
	}
	return l.events, l.dropped, l.added
}

// WatchNodeEvents streams past and new events.
func (l *Log) WatchNodeEvents(r *standalonepb.WatchNodeEventsRequest, stream standalonepb.NodeEventService_WatchNodeEventsServer) error {
	ctx := stream.Context()
	if r.GetUntil() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, r.GetUntil().AsTime())
		defer cancel()
	}
	events, dropped, added := l.snapshot()
	next := dropped
	if r.GetSince() == nil {
		next += len(events)
	}
	if err := stream.Send(&standalonepb.WatchNodeEventsResponse{}); err != nil {
		return err
	}
	for last := false; ; events, dropped, added = l.snapshot() {
		if next < dropped {
			return fmt.Errorf("the client fell more than %d events behind: %w", Retained, errdefs.ErrResourceExhausted)
		}
		for batch := range slices.Chunk(selected(events[next-dropped:], r), maxBatch) {
			if err := stream.Send(&standalonepb.WatchNodeEventsResponse{Events: batch}); err != nil {
				return err
			}
		}
		if next = dropped + len(events); last {
			return stream.Context().Err()
		}
		select {
		case <-added:
		case <-ctx.Done():
			last = true
		}
	}
}

// selected returns the events within the request's period.
func selected(events []*eventspb.Event, r *standalonepb.WatchNodeEventsRequest) []*eventspb.Event {
	return slices.DeleteFunc(slices.Clone(events), func(e *eventspb.Event) bool {
		at := e.GetTime().AsTime()
		return at.Before(r.GetSince().AsTime()) || r.GetUntil() != nil && at.After(r.GetUntil().AsTime())
	})
}
