package docker

import (
	"maps"

	"github.com/moby/moby/api/types/events"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// Event is Docker's event message with its position in the global event order.
type Event struct {
	events.Message
	// Position is INDEX.NUMBER; a stream can be resumed after it.
	Position string
}

// EventOf returns e in Docker's shape, in which labels are among the attributes.
func EventOf(e *eventspb.Event) Event {
	attributes := labels(maps.Clone(e.GetLabels()))
	maps.Copy(attributes, event.Details(e))
	t, scope := e.GetTime().AsTime(), event.Scope
	if e.GetPosition() == nil {
		scope = event.ScopeLocal
	}
	return Event{
		Message: events.Message{
			Type: events.Type(e.GetType()), Action: events.Action(e.GetAction()), Actor: events.Actor{ID: e.GetId(), Attributes: attributes},
			Scope: scope, Time: t.Unix(), TimeNano: t.UnixNano(),
		},
		Position: event.FormatPosition(e.GetPosition()),
	}
}

// ID is the former name of Actor.ID, which many templates still use.
func (e Event) ID() string { return e.Actor.ID }

// Status is the former name of Action.
func (e Event) Status() string { return string(e.Action) }

// From is the former name of Actor.Attributes["image"].
func (e Event) From() string { return e.Actor.Attributes["image"] }
