package events

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal"
)

// MaxAge is how long events are shown. The journal itself does not drop events by age. If it did, one
// leader with a wrong clock would erase the journal on all managers.
const MaxAge = 7 * 24 * time.Hour

// leaderCheckInterval is how often an idle stream checks that this manager is still the leader.
// Without the check, a client could not distinguish a partitioned manager from an idle cluster.
const leaderCheckInterval = time.Second

// WatchEvents streams events. A watcher is only a cursor into the journal. No events are queued per watcher, and a
// watcher that falls too far behind is notified of the gap.
func (s *Server) WatchEvents(r *eventspb.WatchEventsRequest, stream eventspb.EventService_WatchEventsServer) error {
	w, err := s.newWatch(stream.Context(), r, stream.Send)
	if err != nil {
		return err
	}
	// With this cursor the client can resume even if it never gets an event.
	if err := w.send(&eventspb.WatchEventsResponse{Cursor: w.cursor}); err != nil {
		return err
	}
	for s.Store.IsLeader() {
		changed, left := s.Journal.Changed(), w.timeLeft()
		if err := w.catchUp(); err != nil || left <= 0 {
			return err
		}
		select {
		case <-changed:
		case <-time.After(min(left, leaderCheckInterval)):
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
	return fmt.Errorf("the manager that sent the events is no longer the leader: %w", errdefs.ErrUnavailable)
}

// watch is the state of one WatchEvents stream.
type watch struct {
	journal *journal.Journal
	request *eventspb.WatchEventsRequest
	filter  event.Filter
	caller  call.Principal
	visible func(*eventspb.Event) bool
	send    func(*eventspb.WatchEventsResponse) error

	cursor  *eventspb.Position
	skipped int // events that did not match since the last response
}

func (s *Server) newWatch(ctx context.Context, r *eventspb.WatchEventsRequest, send func(*eventspb.WatchEventsResponse) error) (*watch, error) {
	caller := call.From(ctx)
	// A worker may watch only its own events. It must pass that filter explicitly, so that the result is
	// not mistaken for the events of the whole cluster.
	if own := event.Node + "=" + caller.NodeID; caller.Kind == call.Worker && !slices.Contains(r.GetFilters(), own) {
		return nil, fmt.Errorf("a worker may follow only its own events, with the filter %s: %w", own, errdefs.ErrPermissionDenied)
	}
	if err := checkRange(r, s.Store.State().Index); err != nil {
		return nil, err
	}
	filter, err := event.ParseFilter(r.GetFilters())
	if err != nil {
		return nil, err
	}
	w := &watch{journal: s.Journal, request: r, filter: filter, caller: caller, visible: event.Visible(ctx), send: send, cursor: new(eventspb.Position)}
	switch {
	case r.GetTail() > 0:
		if w.cursor, err = w.view().Tail(r.GetTail(), w.match); err != nil {
			return nil, err
		}
	case r.GetAfter() == nil && r.GetSince() == nil && r.GetUntil() == nil && !r.GetNoFollow():
		w.cursor = s.Journal.View().Last()
	}
	if event.Before(w.cursor, r.GetAfter()) {
		w.cursor = r.GetAfter()
	}
	return w, nil
}

func checkRange(r *eventspb.WatchEventsRequest, lastIndex uint64) error {
	if err := checkPeriod(r.GetSince(), r.GetUntil()); err != nil || r.GetAfter().GetIndex() <= lastIndex {
		return err
	}
	return fmt.Errorf("position %s is not in this cluster's log, which ends at %d: %w",
		event.FormatPosition(r.GetAfter()), lastIndex, errdefs.ErrInvalidArgument)
}

func checkPeriod(since, until *timestamppb.Timestamp) error {
	switch {
	case since != nil && !since.IsValid() || until != nil && !until.IsValid():
		return fmt.Errorf("since and until must be times in the years 1 to 9999: %w", errdefs.ErrInvalidArgument)
	case since != nil && until != nil && since.AsTime().After(until.AsTime()):
		return fmt.Errorf("since (%s) must not be after until (%s): %w",
			since.AsTime().Format(time.RFC3339), until.AsTime().Format(time.RFC3339), errdefs.ErrInvalidArgument)
	}
	return nil
}

func (w *watch) view() journal.View { return w.journal.View().Since(time.Now().Add(-MaxAge)) }

// timeLeft returns how much longer to wait for new events.
func (w *watch) timeLeft() time.Duration {
	switch {
	case w.request.GetNoFollow():
		return 0
	case w.request.GetUntil() != nil:
		return time.Until(w.request.GetUntil().AsTime())
	}
	return math.MaxInt64
}

func (w *watch) tooEarly(t *timestamppb.Timestamp) bool {
	return t.AsTime().Before(w.request.GetSince().AsTime())
}

func (w *watch) match(e *eventspb.Event) bool {
	if !w.visible(e) || w.caller.Kind == call.Worker && !event.LocalTo(e, w.caller.NodeID) {
		return false
	}
	until := w.request.GetUntil()
	return !w.tooEarly(e.GetTime()) && (until == nil || !e.GetTime().AsTime().After(until.AsTime())) && w.filter.Match(e)
}

// maxSkipped is the number of nonmatching events after which the client gets a response that contains only a new
// cursor. Without these responses, the client's cursor would grow old, and resuming from it would report a gap.
const maxSkipped = 1000

// catchUp sends the events that are currently available. It takes a new journal view for each
// response, so that a stalled client holds at most one response in memory.
func (w *watch) catchUp() error {
	for last := w.journal.View().Last(); event.Before(w.cursor, last); {
		events, gap, err := w.view().After(w.cursor)
		if err != nil || len(events) == 0 && gap == nil {
			return err
		}
		if w.cursor = gap.GetThrough(); len(events) > 0 {
			w.cursor = events[len(events)-1].GetPosition()
		}
		resp := &eventspb.WatchEventsResponse{Cursor: w.cursor}
		if gap != nil && !w.tooEarly(gap.GetTime()) {
			resp.Gap = gap
		}
		for _, e := range events {
			if w.match(e) {
				resp.Events = append(resp.Events, e)
			}
		}
		if w.skipped += len(events); resp.GetGap() == nil && len(resp.GetEvents()) == 0 && w.skipped < maxSkipped {
			continue
		}
		w.skipped = 0
		if err := w.send(resp); err != nil {
			return err
		}
	}
	return nil
}
