package history

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/route/routeopt"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// catalog describes the subjects of samples: current ones from the state, and removed ones from their last event.
type catalog struct {
	st      *state.State
	removed map[string]*eventspb.Event
}

// expand returns a selector that also has the IDs of the selected stacks' services, and of the balancers that route to
// the selected services.
func (c catalog) expand(sel *samplespb.Selector) *samplespb.Selector {
	expanded := new(samplespb.Selector)
	proto.Merge(expanded, sel)
	for svc := range c.st.Services() {
		if slices.Contains(sel.GetStacks(), stack.Of(svc.GetSpec())) {
			expanded.Services = append(expanded.Services, svc.GetId())
		}
		if slices.Contains(sel.GetServices(), svc.GetId()) || slices.Contains(sel.GetServices(), svc.GetSpec().GetName()) {
			for _, r := range routetraffic.Routes(c.st, svc) {
				expanded.Services = append(expanded.Services, r.GetOwnerId())
			}
		}
	}
	for id, e := range c.removed {
		if e.GetType() == event.Service && slices.Contains(sel.GetStacks(), stack.Of(e)) {
			expanded.Services = append(expanded.Services, id)
		}
	}
	return expanded
}

// addCurrent adds the subjects that exist, so that one without samples shows its gaps, and a route its lack of requests.
func (c catalog) addCurrent(m *samples.Merger) {
	for svc := range c.st.Services() {
		m.Include(&samplespb.Subject{Kind: samples.Service, Id: svc.GetId()})
	}
	for n := range c.st.Nodes() {
		for _, v := range n.GetVolumes() {
			if v.GetTransfer() == nil && !volume.IsExternal(v.GetSpec()) {
				s := samples.VolumeSubject(v)
				s.NodeId, s.NodeName = n.GetId(), lifecycle.NodeName(n)
				m.Include(s)
			}
		}
	}
	for h := range c.st.Hosts() {
		for _, r := range h.GetRoutes() {
			m.Include(routeSubject(r))
		}
	}
}

func routeSubject(r *clusterpb.HostRoute) *samplespb.Subject {
	return &samplespb.Subject{
		Kind: samples.Route, Id: r.GetOwnerId(), Name: routeopt.OwnerName(r), Stack: r.GetStack(), Balancer: r.GetBalancer(),
		Host: r.GetRoute().GetHost(), Path: spec.RoutePath(r.GetRoute()), Exact: r.GetRoute().GetExact(),
	}
}

// addRemovedNodes adds a gap for each node that has left during or after the period, and taken its samples with it.
func (c catalog) addRemovedNodes(m *samples.Merger) {
	for id, e := range c.removed {
		if e.GetType() == event.Node {
			m.AddLostNode(samples.Node{ID: id, Name: e.GetName()}, e.GetTime().AsTime())
		}
	}
}

// complete replaces the details that a node has reported of a subject, and reports whether the subject is selected.
func (c catalog) complete(s *samplespb.Subject, sel *samplespb.Selector) bool {
	if s.GetKind() == samples.Volume {
		c.completeVolume(s)
	}
	if samples.IsLocal(s) {
		return samples.Selects(sel, s)
	}
	svc, isCurrent := c.st.Service(s.GetId())
	if s.Removed = !isCurrent; s.GetKind() == samples.Route {
		h, _ := c.st.Host(s.GetHost())
		s.Removed = !slices.ContainsFunc(h.GetRoutes(), func(r *clusterpb.HostRoute) bool { return samples.KeyOf(routeSubject(r)) == samples.KeyOf(s) })
	}
	switch e := c.removed[s.GetId()]; {
	case isCurrent:
		s.Name, s.Labels = svc.GetSpec().GetName(), svc.GetSpec().GetLabels()
	case e.GetType() == event.Service:
		s.Name, s.Labels = e.GetName(), e.GetLabels()
	case s.GetBalancer():
		s.Labels = nil
		return samples.Selects(sel, s)
	default: // the event has been dropped, so no scope by stack or label covers the service
		s.Labels, s.Stack = nil, ""
		return samples.MaySelect(sel, s)
	}
	s.Stack, s.Balancer = stack.Of(s), false
	return samples.Selects(sel, s)
}

// completeVolume gives the current labels only to the current copy. An earlier volume of that name keeps its own.
func (c catalog) completeVolume(s *samplespb.Subject) {
	n, _ := c.st.Node(s.GetNodeId())
	isSame := func(v *clusterpb.NodeVolume) bool {
		return v.GetSpec().GetName() == s.GetName() && samples.VolumeSubject(v).GetId() == s.GetId()
	}
	current, isStandby := volumeapi.Named(c.st, s.GetName()), s.GetId() == ""
	switch {
	case isStandby:
		s.Removed = current == nil
	case current != nil && slices.ContainsFunc(n.GetVolumes(), isSame):
		s.Labels, s.Stack = current.GetSpec().GetLabels(), stack.Of(current.GetSpec())
	default:
		s.Removed = true
	}
}
