package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

const (
	defaultPeriod = 7 * 24 * time.Hour
	// maxEntries keeps a response within the size limit of a message.
	maxEntries = 5000
)

// Access is a caller's access to milestones.
type Access interface {
	CanRead(*eventspb.Milestone) bool
	// Redact returns the milestones in the same order. It does not modify them.
	Redact([]*eventspb.Milestone) []*eventspb.Milestone
}

// Reader builds the timelines of one caller at one time.
type Reader struct {
	State  *state.State
	Record *eventspb.Milestones
	Access Access
	Now    time.Time
}

// period is the range of times that a request selects. A zero until is open, because the leader's clock may have been ahead.
type period struct{ since, until time.Time }

func (p period) overlaps(start, end time.Time) bool {
	return !end.Before(p.since) && (p.until.IsZero() || !start.After(p.until))
}

// Read returns the timeline that a request selects. The caller must have checked the request's times.
func (r Reader) Read(request *eventspb.GetTimelineRequest) (*eventspb.GetTimelineResponse, error) {
	s, warnings, err := r.resolve(request)
	if err != nil {
		return nil, err
	}
	p := r.periodOf(request)
	selected, err := r.selectMilestones(s, p)
	if err != nil {
		return nil, err
	}
	if !feature.Timeline.In(r.State.Cluster()) {
		warnings = append(warnings, `findings, reboots and leaders are not recorded until you run "muster swarm upgrade --finalize"`)
	}
	entries := r.entries(linesOf(s, selected), p)
	return &eventspb.GetTimelineResponse{Entries: entries, Type: s.kind, Name: s.name, Warnings: warnings}, nil
}

func (r Reader) periodOf(request *eventspb.GetTimelineRequest) (p period) {
	if request.GetUntil() != nil {
		p.until = request.GetUntil().AsTime()
	}
	if p.since = cmp.Or(p.until, r.Now).Add(-defaultPeriod); request.GetSince() != nil {
		p.since = request.GetSince().AsTime()
	}
	return p
}

// selectMilestones returns the readable milestones of a subject in a period, ordered by their starts.
func (r Reader) selectMilestones(s subject, p period) (selected []*eventspb.Milestone, err error) {
	starts := make(map[*eventspb.Milestone]time.Time)
	err = milestone.Each(r.Record, p.since, func(m *eventspb.Milestone) {
		start, end := record.Time(m.GetFirst()), record.Time(milestone.Latest(m))
		if milestone.IsOpenFinding(m) {
			m, end = milestone.Refresh(r.State, m), later(end, r.Now)
		}
		if p.overlaps(cmp.Or(leaderlessSince(m.GetFirst()), start), end) && s.concerns(m) && r.Access.CanRead(m) {
			selected, starts[m] = append(selected, m), start
		}
	})
	slices.SortFunc(selected, func(a, b *eventspb.Milestone) int {
		x, y := a.GetFirst().GetPosition(), b.GetFirst().GetPosition()
		return cmp.Or(starts[a].Compare(starts[b]), cmp.Compare(x.GetIndex(), y.GetIndex()), cmp.Compare(x.GetNumber(), y.GetNumber()))
	})
	return selected, err
}

// withoutParts omits the changes of services that the milestone of their stack's revision describes.
func withoutParts(list []line) []line {
	described := make(map[uint64]bool)
	for _, m := range list {
		if e := m.GetFirst(); e.GetType() == event.Stack && e.GetAttributes()[milestone.Revision] != "" {
			described[e.GetPosition().GetIndex()] = true
		}
	}
	return slices.DeleteFunc(list, func(m line) bool {
		e := m.GetFirst()
		return e.GetType() == event.Service && e.GetAttributes()[milestone.Revision] != "" && described[e.GetPosition().GetIndex()]
	})
}

// entries returns the newest entries of the lines in a period, after a gap for those that are missing.
func (r Reader) entries(lines []line, p period) (entries []*eventspb.TimelineEntry) {
	isCut := len(lines) > maxEntries
	lines = lines[max(0, len(lines)-maxEntries):]
	stored := make([]*eventspb.Milestone, len(lines))
	for i, l := range lines {
		stored[i] = l.Milestone
	}
	for i, m := range r.Access.Redact(stored) {
		entries = append(entries, line{m, lines[i].nodes}.entries()...)
	}
	entries = slices.DeleteFunc(entries, func(e *eventspb.TimelineEntry) bool {
		isOpen := e.GetEndedAt() == nil && e.GetCode() != "" && e.GetKind() != eventspb.TimelineEntry_KIND_RESOLVED
		return !isOpen && !p.overlaps(e.GetTime().AsTime(), cmp.Or(e.GetEndedAt(), e.GetTime()).AsTime())
	})
	slices.SortStableFunc(entries, func(a, b *eventspb.TimelineEntry) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	since, reason := r.Record.GetCompleteSince(), "entries are missing: they were dropped, or not recorded"
	if isCut || len(entries) >= maxEntries {
		entries = entries[max(0, len(entries)-maxEntries+1):]
		since = timestamppb.New(later(since.AsTime(), entries[0].GetTime().AsTime()))
		reason = fmt.Sprintf("only the newest %d entries are listed: select a shorter period", maxEntries)
	}
	start := later(p.since, r.State.Cluster().GetCreatedAt().AsTime())
	if since == nil || !since.AsTime().After(start) || !p.overlaps(start, since.AsTime()) {
		return entries
	}
	at, _ := slices.BinarySearchFunc(entries, start, func(e *eventspb.TimelineEntry, t time.Time) int { return e.GetTime().AsTime().Compare(t) })
	return slices.Insert(entries, at, gap(start, since.AsTime(), reason))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
