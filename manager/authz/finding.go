package authz

import (
	"slices"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
)

func (f filter) canReadProblem(p *quorumpb.Problem) bool {
	return !f.scoped() || p.GetCheck() != quorumpb.Problem_CHECK_ACCESS && f.canReadFinding(p.GetFinding())
}

func (f filter) canReadFinding(found *clusterpb.Finding) bool {
	if !f.scoped() {
		return true
	}
	switch subject := found.GetSubject(); subject.GetKind() {
	case clusterpb.FindingSubject_KIND_SERVICE:
		return f.canReadService(subject.GetId())
	case clusterpb.FindingSubject_KIND_VOLUME:
		return f.volume(access.ReadVolume, subject.GetId()) == nil && f.canReadQuotedTest(finding.CauseOf(found.GetCode()), subject.GetId())
	case clusterpb.FindingSubject_KIND_ROUTE:
		h, _ := f.st.Host(subject.GetId())
		return slices.ContainsFunc(h.GetRoutes(), func(r *clusterpb.HostRoute) bool {
			// A finding with a key is about one of the host's routes.
			return (found.GetKey() == "" || found.GetKey() == spec.RouteName(r.GetRoute())) && f.canRead(routeOwner(f.st, r))
		})
	default:
		return concernsEveryone(found)
	}
}

// concernsEveryone reports whether users with a scope may read a finding of the cluster or of a node.
func concernsEveryone(found *clusterpb.Finding) bool {
	cause := finding.CauseOf(found.GetCode())
	return cause != whypb.Cause_CAUSE_RESTRICTION_UNENFORCED && cause != whypb.Cause_CAUSE_RECEIVER_FAILING &&
		cause != whypb.Cause_CAUSE_CREDENTIAL_EXPIRING && !finding.IsOfContainer(found)
}

// seesFinding is like [filter.canReadFinding] for a finding's event, which has the labels of the subject at the time. A
// route's event has those of the route's owner.
func seesFinding(u *clusterpb.User, e *eventspb.Event) bool {
	switch found := record.Finding(e); {
	case access.AllowsAll(u, access.ReadService):
		return true
	case e.GetServiceName() != "":
		return mayRead(u, access.Object{Kind: event.Service, Name: e.GetServiceName(), Labels: e.GetLabels()})
	case found.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_VOLUME:
		return mayRead(u, access.Object{Kind: event.Volume, Name: e.GetName(), Labels: e.GetLabels()})
	case found.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_ROUTE:
		return mayRead(u, access.Stack(e.GetLabels()[stack.Label]))
	default:
		return concernsEveryone(found)
	}
}

// summarizeFindingEvent is like [filter.summarizeFinding] for a finding's event.
func summarizeFindingEvent(e *eventspb.Event) {
	if e.GetType() == event.Finding && record.Type(e) == event.Node {
		e.Reason = summarize(e.GetReason())
		record.RemoveKey(e)
	}
}

// summarizeFinding removes the free text from a node's finding, for the same reason as [summarize]. It keeps the names of
// the user's own services, because they may have no finding of their own.
func (f filter) summarizeFinding(found *clusterpb.Finding) {
	if found.GetSubject().GetKind() != clusterpb.FindingSubject_KIND_NODE {
		return
	}
	found.Cause, found.Remedy, found.Commands = summarize(found.GetCause()), "Contact an administrator.", nil
	isHidden := func(service string) bool { return !f.canReadNamed(event.Service, service) }
	if found.GetKey() == finding.KeyDown {
		found.Affected = slices.DeleteFunc(found.GetAffected(), isHidden)
		return
	}
	found.Affected = nil
	victim := finding.VictimOf(found.GetKey())
	isOfService := victim.Kind == finding.VictimService && victim.TaskID == ""
	if !isOfService || isHidden(victim.Name) {
		found.Key = ""
	}
}

// summarizeProblem summarizes a problem that consists of a node's finding. The failures of the managers' check quote
// only a node's status, which [filter.nodeWarnings] covers.
func summarizeProblem(p *quorumpb.Problem) {
	fromNode := p.GetCheck() >= quorumpb.Problem_CHECK_NODE || p.GetCheck() == quorumpb.Problem_CHECK_MANAGER && p.GetWarning()
	if f := p.GetFinding(); fromNode && f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_NODE {
		p.Message = f.GetSubject().GetName() + ": " + summarize(f.GetCause())
	}
}
