package authz

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

// History is the caller's access to milestones. The handler of GetTimeline must use it, because the entries of a
// response lack the labels that scopes need.
type History struct {
	// scope is nil for a caller who may read everything.
	scope  *Scope
	record *eventspb.Milestones
}

// HistoryOf returns the access of the caller in ctx to a record of milestones.
func HistoryOf(ctx context.Context, st *state.State, saved *eventspb.Milestones) History {
	if c, restricted := ctx.Value(callKey{}).(admittedCall); restricted {
		return History{c.on(st), saved}
	}
	return History{}
}

// CanRead reports whether the caller may read a milestone.
func (h History) CanRead(m *eventspb.Milestone) bool {
	e := m.GetFirst()
	if h.scope == nil || SeesEvent(h.scope.user, e) {
		return true
	}
	// The routes of several stacks can share a host and its certificate.
	isOfRoute := e.GetType() == event.Finding && record.Finding(e).GetSubject().GetKind() == clusterpb.FindingSubject_KIND_ROUTE
	return isOfRoute && slices.ContainsFunc(m.GetStacks(), func(name string) bool { return mayRead(h.scope.user, access.Stack(name)) })
}

// Redact returns the milestones without the names and the details that the caller may not read. They must be
// ordered by their starts.
func (h History) Redact(milestones []*eventspb.Milestone) []*eventspb.Milestone {
	list := &eventspb.MilestoneList{Milestones: milestones}
	if f := (filter{h.scope}); h.scope != nil && f.scoped() && len(milestones) > 0 {
		names := newCensor(f)
		names.removed = h.removedServices(record.Time(milestones[0].GetFirst()))
		f.redactWith(names, list)
	}
	return list.GetMilestones()
}

// removedServices returns at least the services that were removed since a time, by name.
func (h History) removedServices(since time.Time) map[string][]access.Object {
	removed := make(map[string][]access.Object)
	_ = milestone.Each(h.record, since, func(m *eventspb.Milestone) { // the selection of the milestones has reported any damage
		if e := m.GetFirst(); e.GetType() == event.Service && milestone.KindOf(e) == eventspb.TimelineEntry_KIND_REMOVE {
			removed[e.GetName()] = append(removed[e.GetName()], access.Object{Kind: event.Service, Name: e.GetName(), Labels: e.GetLabels()})
		}
	})
	return removed
}
