package events_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/api/events"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/storetest"
)

// reader is a client that receives a response only when the test reads it.
type reader struct {
	eventspb.EventService_WatchEventsServer
	ctx       context.Context
	responses chan *eventspb.WatchEventsResponse
}

func (r reader) Context() context.Context { return r.ctx }

func (r reader) Send(resp *eventspb.WatchEventsResponse) error {
	select {
	case r.responses <- resp:
		return nil
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
}

func TestSlowWatcherDoesNotBlockAndGetsGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &events.Server{Store: storetest.New(t), Journal: new(journal.Journal)}
		follow := func(request *eventspb.WatchEventsRequest) <-chan *eventspb.WatchEventsResponse {
			r := reader{ctx: t.Context(), responses: make(chan *eventspb.WatchEventsResponse)}
			go func() { _ = s.WatchEvents(request, r) }()
			<-r.responses
			return r.responses
		}
		expect := func(name string, r *eventspb.WatchEventsResponse, gap, index uint64) {
			t.Helper()
			if r.GetGap().GetThrough().GetIndex() != gap || len(r.GetEvents()) != 1 || r.GetCursor().GetIndex() != index {
				t.Errorf("the %s follower got %v, want a gap through %d and event %d", name, r, gap, index)
			}
		}
		slow, fast, at := follow(nil), follow(nil), time.Now().Add(-events.MaxAge)
		for index := uint64(1); index <= 3; index++ {
			time.Sleep(time.Second) // one event has just expired, and the next is about to expire
			at = at.Add(time.Second)
			s.Journal.Append(&eventspb.Event{Position: &eventspb.Position{Index: index, Number: 1}, Time: timestamppb.New(at)})
			expect("fast", <-fast, 0, index)
			synctest.Wait()
		}
		expect("slow", <-slow, 0, 1)
		expect("slow", <-slow, 2, 3)
		expect("early", <-follow(&eventspb.WatchEventsRequest{Tail: 10}), 2, 3)
		expect("late", <-follow(&eventspb.WatchEventsRequest{Since: timestamppb.New(at)}), 0, 3)
		time.Sleep(time.Second)
		if r := <-follow(&eventspb.WatchEventsRequest{NoFollow: true}); r.GetGap() == nil || r.GetCursor().GetIndex() != 3 || len(r.GetEvents()) > 0 {
			t.Errorf("after all events have expired: %v", r)
		}
	})
}
