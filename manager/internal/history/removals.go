package history

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/journal/milestone"
)

// removals indexes the events that removed services and nodes, so that a request decodes only the newest events.
type removals struct {
	mu       sync.Mutex
	position *eventspb.Position
	byID     map[string]*eventspb.Event
}

// update returns the removals of the last week by ID. A damaged block of the journal hides the later ones.
func (r *removals) update(v journal.View, timeline *eventspb.Milestones, now time.Time) map[string]*eventspb.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = make(map[string]*eventspb.Event)
	}
	for {
		events, gap, err := v.After(cmp.Or(r.position, new(eventspb.Position)))
		if gap != nil { // the timeline keeps the removals of services for longer. A damaged block hides some.
			_ = milestone.Each(timeline, now.Add(-samples.Retention), func(m *eventspb.Milestone) { r.add(m.GetFirst()) })
		}
		if err != nil || len(events) == 0 {
			break
		}
		for _, e := range events {
			r.add(e)
		}
		r.position = events[len(events)-1].GetPosition()
	}
	if len(r.byID) > journal.MaxEvents { // not by age alone, because the clock may be wrong
		maps.DeleteFunc(r.byID, func(_ string, e *eventspb.Event) bool { return now.Sub(e.GetTime().AsTime()) > samples.Retention })
	}
	return maps.Clone(r.byID)
}

func (r *removals) add(e *eventspb.Event) {
	if e.GetAction() == event.Remove && (e.GetType() == event.Service || e.GetType() == event.Node) {
		r.byID[e.GetId()] = e
	}
}
