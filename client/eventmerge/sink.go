package eventmerge

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// echoDelay is the time window for detecting duplicates. A journal event counts as a duplicate only if it follows
// the node's own event for the same change within this time.
const echoDelay = time.Minute

// sink passes the events of both sources to a handler.
type sink struct {
	each   Handler
	filter event.Filter
	// nodeName is set if the filter needs it.
	nodeName string

	mu     sync.Mutex
	nodeID string
	// reported has the time of the node's recent changes to images and volumes.
	reported map[change]time.Time
}

// change is the addition or the removal of an image or a volume. The object is identified by its ID or its name.
type change struct {
	kind, object string
	removal      bool
}

func (s *sink) setNodeID(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodeID = id
}

// deliver passes r to the handler, after removing filtered and duplicate events from r in place.
func (s *sink) deliver(r *eventspb.WatchEventsResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Events = slices.DeleteFunc(r.GetEvents(), func(e *eventspb.Event) bool {
		if e.GetPosition() != nil {
			return s.isEcho(e)
		}
		// Copy the name and image attributes to the event's fields. event.Details overwrites these attributes with
		// the fields, so the attributes would be lost if the fields stayed empty.
		e.Name, e.Image = cmp.Or(e.GetName(), e.GetAttributes()["name"]), cmp.Or(e.GetImage(), e.GetAttributes()["image"])
		if !s.selects(e) {
			// Do not record the event as reported. Its duplicate in the journal can have a different action and so may
			// match the filter. That duplicate must then be delivered.
			return true
		}
		s.record(e)
		return false
	})
	return s.each(r, s.nodeID)
}

// selects applies the filter to a node event. Journal events are filtered by the managers.
func (s *sink) selects(e *eventspb.Event) bool {
	e = Filterable(e)
	e.NodeId, e.NodeName = s.nodeID, s.nodeName
	return s.filter.MatchLocal(e)
}

func (s *sink) record(e *eventspb.Event) {
	for _, c := range changesOf(e) {
		if s.reported == nil {
			s.reported = make(map[change]time.Time)
		}
		maps.DeleteFunc(s.reported, func(_ change, at time.Time) bool { return e.GetTime().AsTime().Sub(at) > echoDelay })
		s.reported[c] = e.GetTime().AsTime()
	}
}

// isEcho reports whether an event in the journal duplicates a node event. The managers derive journal events from
// the node's lists of images and volumes. Not all journal events are duplicates: for some changes, such as an image
// pull for a task, the node publishes no event of its own.
func (s *sink) isEcho(e *eventspb.Event) bool {
	return e.GetNodeId() == s.nodeID && slices.ContainsFunc(changesOf(e), func(c change) bool {
		at, ok := s.reported[c]
		return ok && e.GetTime().AsTime().Sub(at) <= echoDelay
	})
}

func changesOf(e *eventspb.Event) []change {
	removal := slices.Contains([]string{event.Destroy, "untag", "delete"}, e.GetAction())
	addition := slices.Contains([]string{event.Create, "pull", "load", "tag", "import"}, e.GetAction())
	if e.GetType() != event.Image && e.GetType() != event.Volume || !removal && !addition {
		return nil
	}
	return []change{{e.GetType(), e.GetId(), removal}, {e.GetType(), cmp.Or(e.GetName(), e.GetId()), removal}}
}
