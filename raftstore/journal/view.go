package journal

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// View is a point-in-time view of a journal. The view and all values that it returns are immutable.
// An error from its methods means that a snapshot contained a damaged block.
type View struct {
	gap    *eventspb.Gap
	blocks []*eventspb.Block
	recent []*eventspb.Event
}

// Saved returns the view in its snapshot format.
func (v View) Saved() *eventspb.Journal {
	return &eventspb.Journal{Gap: v.gap, Blocks: v.blocks, Recent: v.recent}
}

// Last returns the position of the newest event, even if it was dropped. The index is 0 if there
// never was an event.
func (v View) Last() *eventspb.Position {
	if len(v.recent) == 0 {
		return cmp.Or(v.gap.GetThrough(), new(eventspb.Position))
	}
	return v.recent[len(v.recent)-1].GetPosition()
}

// Since returns the view without the events before t. A compressed block is kept in full if at least one of its events
// is at or after t.
func (v View) Since(t time.Time) View {
	for len(v.blocks) > 0 && v.blocks[0].GetTime().AsTime().Before(t) {
		v = v.withoutOldestBlock()
	}
	for len(v.blocks) == 0 && len(v.recent) > 0 && v.recent[0].GetTime().AsTime().Before(t) {
		v.gap, v.recent = &eventspb.Gap{Through: v.recent[0].GetPosition(), Time: v.recent[0].GetTime()}, v.recent[1:]
	}
	return v
}

func (v View) withoutOldestBlock() View {
	v.gap, v.blocks = &eventspb.Gap{Through: v.blocks[0].GetLast(), Time: v.blocks[0].GetTime()}, v.blocks[1:]
	return v
}

// After returns up to 256 events after a position. The result is empty only at the end of the view.
// The gap is set if events between the position and the result were dropped.
func (v View) After(p *eventspb.Position) (events []*eventspb.Event, gap *eventspb.Gap, err error) {
	if event.Before(p, v.gap.GetThrough()) {
		gap = v.gap
	}
	events, err = v.part(sort.Search(len(v.blocks), func(i int) bool { return event.Before(p, v.blocks[i].GetLast()) }))
	events = events[sort.Search(len(events), func(i int) bool { return event.Before(p, events[i].GetPosition()) }):]
	return slices.Clip(events[:min(len(events), blockEvents)]), gap, err
}

// Tail returns the position that precedes the last n matching events, or index 0 if the search
// reaches the start of the view.
func (v View) Tail(n uint32, match func(*eventspb.Event) bool) (*eventspb.Position, error) {
	for i := len(v.blocks); i >= 0; i-- {
		events, err := v.part(i)
		if err != nil {
			return nil, err
		}
		for _, e := range slices.Backward(events) {
			if n == 0 {
				return e.GetPosition(), nil
			}
			if match(e) {
				n--
			}
		}
	}
	return new(eventspb.Position), nil
}

// part returns the events of block i. If i is the number of blocks, it returns the recent events.
func (v View) part(i int) ([]*eventspb.Event, error) {
	if i == len(v.blocks) {
		return v.recent, nil
	}
	return decompress(v.blocks[i])
}
