package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/manager/internal/findings"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxOpen limits the findings that are open in the record.
	maxOpen = 2000
	// maxBatch limits the events of one proposal.
	maxBatch = 100
	// A finding must be absent for minEndHold to end. Each time it starts again within flapWindow, that time grows by
	// holdFactor, up to maxEndHold.
	minEndHold, maxEndHold = 10 * time.Second, 15 * time.Minute
	holdFactor             = 4
	flapWindow             = 30 * time.Minute
	// changePeriod is the least time between two descriptions of one fault.
	changePeriod = 5 * time.Minute
)

// tracker compares the current findings with those that are open in the record. It holds only the damping, so the
// tracker of a new leader continues the findings of its predecessor.
type tracker struct {
	histories map[string]*history // by the ID of the finding's events
	// isFull is set if the last plan had no room for a start.
	isFull bool
}

type history struct {
	// current is the finding in the latest list, or nil. previous is its severity in the list before, or 0.
	current  *clusterpb.Finding
	previous clusterpb.Finding_Severity
	// start is set from the second list that has the finding until the record has it.
	start  *eventspb.Event
	isOpen bool
	// goneAt is since when the finding is known to be absent. endedAt is its last recorded end.
	goneAt, endedAt time.Time
	endHold         time.Duration
}

func newTracker() *tracker { return &tracker{histories: make(map[string]*history)} }

// plan returns the next events, errors first. isPending reports whether more may be due soon without any change.
func (t *tracker) plan(st *state.State, open []*eventspb.Milestone, s findings.Snapshot, now time.Time) (events []*eventspb.Event, isPending bool) {
	recorded := make(map[string]*eventspb.Event)
	for _, m := range open {
		if e := milestone.Latest(m); e.GetType() == event.Finding {
			recorded[e.GetId()] = e
			t.of(e.GetId())
		}
	}
	t.observe(st, s.Findings)
	for id, h := range t.histories {
		if e := h.next(st, recorded[id], s.Unknown, now); e != nil {
			events = append(events, e)
		}
		isPending = isPending || h.current.GetSeverity() > h.previous || h.isOpen && !h.goneAt.IsZero()
		if h.current == nil && !h.isOpen && now.Sub(h.goneAt) >= flapWindow {
			delete(t.histories, id)
		}
	}
	events = t.withinLimits(events, maxOpen-len(recorded))
	return events, isPending || len(events) > 0
}

func (t *tracker) of(id string) *history {
	if t.histories[id] == nil {
		t.histories[id] = &history{endHold: minEndHold}
	}
	return t.histories[id]
}

func (t *tracker) observe(st *state.State, current []*clusterpb.Finding) {
	for _, h := range t.histories {
		h.current, h.previous = nil, h.current.GetSeverity()
	}
	if t.isFull {
		current = append(slices.Clip(current), record.OverflowOf(judge.ClusterSubject(st), maxOpen))
	}
	for _, f := range current {
		if h := t.of(record.ID(f)); f.GetSeverity() > h.current.GetSeverity() {
			h.current = f
		}
	}
}

// withinLimits returns the most severe events that fit into one proposal, with at most room starts.
func (t *tracker) withinLimits(events []*eventspb.Event, room int) (kept []*eventspb.Event) {
	severities := make(map[*eventspb.Event]clusterpb.Finding_Severity, len(events))
	for _, e := range events {
		severities[e] = record.Finding(e).GetSeverity()
	}
	slices.SortFunc(events, func(a, b *eventspb.Event) int {
		return cmp.Or(cmp.Compare(severities[b], severities[a]), cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetId(), b.GetId()))
	})
	t.isFull = false
	for _, e := range events {
		if e.GetAction() == record.Started && record.Finding(e).GetCode() != record.Overflow {
			if room--; room < 0 {
				t.isFull = true
				continue
			}
		}
		kept = append(kept, e)
	}
	return kept[:min(len(kept), maxBatch)]
}

// next returns the event that is due, or nil. open is the latest event of the finding, if it is open in the record.
func (h *history) next(st *state.State, open *eventspb.Event, unknown func(*clusterpb.Finding) bool, now time.Time) *eventspb.Event {
	if h.isOpen && open == nil {
		h.endedAt, h.endHold = h.goneAt, min(h.endHold*holdFactor, maxEndHold)
	}
	h.isOpen = open != nil
	switch {
	case h.current != nil, h.isOpen && unknown(record.Finding(open)):
		h.goneAt = time.Time{}
	case h.goneAt.IsZero():
		h.goneAt = now
	}
	if !h.isOpen {
		if h.start == nil && h.current != nil && h.previous != 0 {
			h.start = startEvent(st, h.current, h.startedAt(now))
		}
		return h.start
	}
	h.start = nil
	switch {
	case !h.goneAt.IsZero() && now.Sub(h.goneAt) >= h.endHold:
		return record.End(open, h.goneAt)
	case h.current != nil && h.needsNewStart(st, open, now):
		h.goneAt = now
		return record.End(open, now)
	case h.current != nil && h.isNews(st, open, now):
		return record.Update(open, startEvent(st, h.current, now))
	}
	return nil
}

// needsNewStart reports whether an open finding has another owner than its start, whose labels decide who may read it. A
// new start would not help if an event has no room for the owner's label.
func (h *history) needsNewStart(st *state.State, open *eventspb.Event, now time.Time) bool {
	return milestone.HasNewOwner(st, open) && !milestone.HasNewOwner(st, startEvent(st, h.current, now))
}

// startedAt limits the finding's own start, which may be from another clock or belong to an earlier occurrence.
func (h *history) startedAt(now time.Time) time.Time {
	switch at := h.current.GetStartedAt(); {
	case at == nil || at.AsTime().After(now):
		return now
	case at.AsTime().Before(h.endedAt):
		return h.endedAt
	default:
		return at.AsTime()
	}
}

// isNews reports whether an open finding has become an error, or its node has added to its description. The causes that
// managers write contain counts and ages, which change all the time.
func (h *history) isNews(st *state.State, open *eventspb.Event, now time.Time) bool {
	f := h.current
	if min(f.GetSeverity(), h.previous) > record.Finding(open).GetSeverity() {
		return true
	}
	n, _ := st.Node(f.GetSubject().GetId())
	isReported := slices.ContainsFunc(n.GetDescription().GetFindings(), func(own *clusterpb.Finding) bool { return own.GetCode() == f.GetCode() })
	isDue := isReported && f.GetSeverity() == h.previous && now.Sub(open.GetTime().AsTime()) >= changePeriod
	return isDue && startEvent(st, f, now).GetReason() != open.GetReason()
}
