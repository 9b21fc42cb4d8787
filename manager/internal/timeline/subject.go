package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

// subject is the object of a timeline. It goes by its name, so the timeline continues if the object is created again.
type subject struct{ kind, id, name string }

// concerns reports whether a milestone belongs on the subject's timeline.
func (s subject) concerns(m *eventspb.Milestone) bool {
	e := m.GetFirst()
	kind := milestone.KindOf(e)
	isGlobal := e.GetType() == event.Cluster && kind != eventspb.TimelineEntry_KIND_BACKUP || kind == eventspb.TimelineEntry_KIND_LEADER
	switch {
	case s.kind == event.Cluster || isGlobal || isOverflow(e):
		return true
	case s.kind == event.Stack:
		return record.Type(e) != event.Node && e.GetLabels()[stack.Label] == s.name || slices.Contains(m.GetStacks(), s.name)
	case s.kind == event.Service:
		return record.Type(e) == event.Service && e.GetName() == s.name || slices.Contains(m.GetServices(), s.name)
	}
	return e.GetNodeName() == s.name || e.GetNodeId() == s.id || e.GetType() == event.Finding && record.Finding(e).GetPeerId() == s.id
}

// resolve returns the subject of a request, and a warning for each other object with that name. It does not distinguish
// an object that the caller may not read from one that does not exist.
func (r Reader) resolve(request *eventspb.GetTimelineRequest) (s subject, warnings []string, err error) {
	name, kinds := request.GetName(), []string{event.Stack, event.Service, event.Node}
	switch kind := request.GetType(); {
	case kind == "" && name == "":
		return subject{kind: event.Cluster}, nil, nil
	case kind != "" && !slices.Contains(kinds, kind):
		return s, nil, fmt.Errorf("%s has no timeline: the type must be stack, service or node: %w", text.Quote(kind), errdefs.ErrInvalidArgument)
	case name == "":
		return s, nil, fmt.Errorf("the name of the %s is missing: %w", kind, errdefs.ErrInvalidArgument)
	case kind != "":
		kinds = []string{kind}
	}
	found := r.existing(kinds, name)
	if len(found) == 0 {
		found, err = r.removed(kinds, name)
	}
	if len(found) == 0 {
		what := strings.Replace(strings.Join(kinds, ", "), ", node", " or node", 1)
		return s, nil, cmp.Or(err, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("no %s %s exists or has a history", what, text.Quote(name))))
	}
	for _, other := range found[1:] {
		warnings = append(warnings, fmt.Sprintf("this is the timeline of the %s; for that of the %s, specify %[2]s/%s", found[0].kind, other.kind, other.name))
	}
	return found[0], warnings, err
}

// existing returns the readable objects that a reference selects, in the order of kinds.
func (r Reader) existing(kinds []string, ref string) (found []subject) {
	var candidates []*eventspb.Event
	if slices.Contains(state.StackNames(r.State), ref) {
		candidates = append(candidates, &eventspb.Event{Type: event.Stack, Id: ref, Name: ref, Labels: map[string]string{stack.Label: ref}})
	}
	if svc, err := lookup.Service(r.State, ref); err == nil {
		candidates = append(candidates, &eventspb.Event{Type: event.Service, Id: svc.GetId(), Name: svc.GetSpec().GetName(), Labels: svc.GetSpec().GetLabels()})
	}
	if n, err := lookup.Node(r.State, ref); err == nil {
		candidates = append(candidates, &eventspb.Event{Type: event.Node, Id: n.GetId(), Name: lifecycle.NodeName(n)})
	}
	for _, e := range candidates {
		// A short prefix of an ID is more likely the name of a removed object.
		if slices.Contains(kinds, e.GetType()) && event.Names(ref, e.GetId(), e.GetName()) && r.Access.CanRead(&eventspb.Milestone{First: e}) {
			found = append(found, subject{e.GetType(), e.GetId(), e.GetName()})
		}
	}
	return found
}

// removed is like existing for the objects that only the record has.
func (r Reader) removed(kinds []string, ref string) (found []subject, err error) {
	byKind := make(map[string]subject)
	err = milestone.Each(r.Record, time.Time{}, func(m *eventspb.Milestone) {
		e := m.GetFirst()
		if e.GetType() != event.Finding && event.Names(ref, e.GetId(), e.GetName()) && r.Access.CanRead(m) {
			byKind[e.GetType()] = subject{e.GetType(), e.GetId(), e.GetName()}
		}
		if e.GetLabels()[stack.Label] == ref && e.GetType() == event.Service && r.Access.CanRead(m) {
			byKind[event.Stack] = subject{event.Stack, ref, ref}
		}
	})
	for _, kind := range kinds {
		if s, ok := byKind[kind]; ok {
			found = append(found, s)
		}
	}
	return found, err
}
