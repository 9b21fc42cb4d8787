package engine

import (
	"maps"
	"time"

	"github.com/muster/muster/proto/event"
)

// removalWindow is the time within which a second removal of a volume is part of the first one.
const removalWindow = time.Minute

// volumeHistory maps the name of a volume to the last creation or removal that a stream has reported. The cluster
// records a volume's definition and the node's copy separately, whereas Docker has one event for both.
type volumeHistory map[string]volumeChange

type volumeChange struct {
	action string
	at     time.Time
}

// repeats records an event, and reports whether the stream has already reported the same change.
func (h volumeHistory) repeats(e dockerEvent) bool {
	if e.GetType() != event.Volume || e.GetAction() != event.Create && e.GetAction() != event.Destroy {
		return false
	}
	now := e.GetTime().AsTime()
	maps.DeleteFunc(h, func(_ string, c volumeChange) bool { return c.action == event.Destroy && now.Sub(c.at) > removalWindow })
	last := h[e.GetId()]
	h[e.GetId()] = volumeChange{e.GetAction(), now}
	return last.action == e.GetAction()
}
