package dispatcher

import (
	"github.com/muster/muster/dispatcher/lease"
	"github.com/muster/muster/dispatcher/plan"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// dueChecks records why a session must check the latest plan. The field "tasks" means that the node's tasks may have
// changed, and "shared" means that the state shared by all nodes may have changed. "lowWater" means that the low-water
// mark has reached an index that the node's tasks are waiting for.
type dueChecks struct{ tasks, shared, lowWater bool }

// sendAssignments sends the node the changes since base, and returns the new base. base is the last set of assignments
// that was sent to the node, or nil on the first call.
func (t *term) sendAssignments(str stream, s *session, base *plan.Set) (*plan.Set, error) {
	d := s.takeDue()
	if d == (dueChecks{}) {
		return base, nil
	}
	next := t.nextSet(s.nodeID, base, d)
	a, changed := s.message(base, next)
	a.LowWaterMark, _ = t.nodes.currentLowWaterMark()
	send := s.decide(a, next.Leaving(), changed, d.lowWater)
	// The node is now either up to date with the plan or about to be updated, so the low-water mark
	// may rise.
	t.nodes.lowWaterDue.Notify()
	if !send {
		return next.At(base.Index()), nil
	}
	if taskWeight*len(a.GetTasks())+len(a.GetPeers())+len(a.GetPorts())+len(a.GetServices())+len(a.GetHosts()) > largeMesh {
		defer t.encoders.acquire(t.done)()
	}
	if s.acceptsPatches && base != nil {
		return next, str.SendMsg(next.PatchResponse(base, a))
	}
	return next, str.SendMsg(next.Response(base, a))
}

// nextSet returns the node's desired state according to the latest plan. It recomputes only the
// parts that d marks as due.
func (t *term) nextSet(nodeID string, base *plan.Set, d dueChecks) *plan.Set {
	p := t.plan.Load()
	switch {
	case base == nil:
		return p.Set(nodeID)
	case d.tasks:
		return p.Update(base)
	case d.shared:
		return p.Refresh(base)
	}
	return base
}

// message returns the assignments that update a node from one set to the next, and reports whether
// anything changed.
func (s *session) message(base, next *plan.Set) (a *dispatchpb.Assignments, changed bool) {
	if base == nil {
		return next.Resume(s.meshDigest, s.taskHashes...), true
	}
	return next.Since(base)
}

// takeDue returns the pending work and marks it as in progress.
func (s *session) takeDue() dueChecks {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.due
	s.due, s.working = dueChecks{}, d != dueChecks{}
	return d
}

// decide ends the work that takeDue started and reports whether the assignments must be sent. They must be
// sent if they contain a change, or if they carry a low-water mark that a stopping task is waiting for.
func (s *session) decide(a *dispatchpb.Assignments, leaving []uint64, changed, lowWaterDue bool) (send bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited, s.working = leaving, false
	if !changed && (!lowWaterDue || !lease.Owes(leaving, s.lowWaterSent, a.GetLowWaterMark())) {
		return false
	}
	s.sent, s.lowWaterSent = a.GetIndex(), max(s.lowWaterSent, a.GetLowWaterMark())
	return true
}
