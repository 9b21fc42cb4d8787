package milestone

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// evacuation is how long before a node's fault or absence its tasks may have ended because of it.
const evacuation = 2 * time.Minute

// workloads collects the names of services and stacks.
type workloads struct {
	state            *state.State
	services, stacks []string
}

// withWorkloads returns the milestone of an event. The state forgets where tasks have run, so the milestone of a node,
// a volume or a route lists the workloads that it concerns.
func (c command) withWorkloads(e *eventspb.Event) *eventspb.Milestone {
	w := workloads{state: c.before}
	switch {
	case e.GetType() == event.Finding:
		w.addOfFinding(e)
	case e.GetType() == event.Volume:
		w.addUsers(e.GetId())
	case e.GetType() == event.Node && e.GetAction() != actionLeader:
		since := c.after.Time
		if n, _ := c.before.Node(e.GetId()); !lifecycle.Connected(n) {
			since = n.GetStatus().GetSince().AsTime()
		}
		w.addTasks(e.GetId(), since, func(*clusterpb.Task) bool { return true })
	}
	return &eventspb.Milestone{First: e, Services: union(w.services, nil), Stacks: union(w.stacks, nil)}
}

// Refresh returns an open finding with the workloads that it has come to concern since its latest event.
func Refresh(st *state.State, m *eventspb.Milestone) *eventspb.Milestone {
	w := workloads{state: st}
	w.addOfFinding(m.GetFirst())
	m = protocopy.Shallow(m)
	m.Services, m.Stacks = union(m.GetServices(), w.services), union(m.GetStacks(), w.stacks)
	return m
}

func (w *workloads) addOfFinding(e *eventspb.Event) {
	if HasNewOwner(w.state, e) { // the leader starts another finding for that owner
		return
	}
	f := record.Finding(e)
	switch id := f.GetSubject().GetId(); f.GetSubject().GetKind() {
	case clusterpb.FindingSubject_KIND_VOLUME:
		w.addUsers(id)
	case clusterpb.FindingSubject_KIND_ROUTE:
		for _, r := range RoutesOf(w.state, f) {
			w.addService(r.GetOwnerId())
			if r.GetStack() != "" {
				w.stacks = append(w.stacks, r.GetStack())
			}
		}
	case clusterpb.FindingSubject_KIND_NODE:
		switch victim := finding.VictimOf(f.GetKey()); {
		case victim.Kind == finding.VictimVolume:
			w.addUsers(victim.Name)
		case victim.Kind == finding.VictimService:
			svc, _ := w.state.ServiceByName(victim.Name)
			w.addService(svc.GetId())
		case finding.IsOfContainer(f), victim.Kind == finding.VictimProject:
		case f.GetSeverity() == finding.SeverityError || !finding.KindOf(f).Incidental:
			w.addTasks(id, f.GetStartedAt().AsTime(), func(*clusterpb.Task) bool { return true })
		}
	default:
	}
}

// RoutesOf returns the routes that a finding about a route or a host concerns.
func RoutesOf(st *state.State, f *clusterpb.Finding) []*clusterpb.HostRoute {
	h, _ := st.Host(f.GetSubject().GetId())
	return slices.DeleteFunc(slices.Clone(h.GetRoutes()), func(r *clusterpb.HostRoute) bool {
		return f.GetKey() != "" && f.GetKey() != spec.RouteName(r.GetRoute())
	})
}

// addUsers adds the services whose tasks mount a volume. It includes ended tasks, because a restore stops the others.
func (w *workloads) addUsers(volume string) {
	for _, n := range state.VolumeHolders(w.state, volume) {
		w.addTasks(n.GetId(), time.Time{}, func(t *clusterpb.Task) bool { return slices.Contains(spec.VolumesOf(t, n), volume) })
	}
}

// addTasks adds the services of the selected tasks that were on a node at some time since the given one.
func (w *workloads) addTasks(nodeID string, since time.Time, selects func(*clusterpb.Task) bool) {
	for t := range w.state.TasksOn(nodeID) {
		hasLeft := lifecycle.Ended(t.GetStatus().GetState()) && t.GetStatus().GetAppliedAt().AsTime().Before(since.Add(-evacuation))
		if !hasLeft && selects(t) {
			w.addService(t.GetServiceId())
		}
	}
}

func (w *workloads) addService(id string) {
	svc, exists := w.state.Service(id)
	if !exists {
		return
	}
	w.services = append(w.services, svc.GetSpec().GetName())
	if name := stack.Of(svc.GetSpec()); name != "" {
		w.stacks = append(w.stacks, name)
	}
}
