package findings

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/routes"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// withFindings returns a copy of the managers' health in which each finding has one problem.
func withFindings(l list) *quorumpb.GetHealthResponse {
	h, unmatched := proto.CloneOf(l.survey.health), byID(l.findings)
	statuses := make(map[string]*quorumpb.Problem) // the problems that repeat a manager's status message, by node
	for _, p := range h.GetProblems() {
		if p.GetFinding() == nil && p.GetNodeId() != "" && p.GetCheck() != quorumpb.Problem_CHECK_ROLE {
			statuses[p.GetNodeId()] = p
		}
		p.Silenced = cmp.Or(l.cover.Find(p.GetFinding()), l.cover.Window(p.GetNodeId())) != nil
		p.Finding = unmatched[finding.ID(p.GetFinding())]
		delete(unmatched, finding.ID(p.GetFinding()))
	}
	for _, f := range l.findings {
		added := problemOf(f)
		added.Warning = added.GetWarning() || l.hasValidCertificate(f)
		switch status := statuses[added.GetNodeId()]; {
		case unmatched[finding.ID(f)] == nil:
			continue
		case isCauseOf(status, f):
			status.Finding, status.Silenced = f, added.GetSilenced()
			continue
		case status.GetSilenced() && !added.GetSilenced() && judge.DisablesNode(f): // the status has a second cause
			status.Silenced = false
		case status.GetWarning(): // the first finding takes the place of the status
			delete(statuses, added.GetNodeId())
			if added.GetWarning() {
				added.Check = status.GetCheck()
			}
		}
		h.Problems = append(h.Problems, added)
	}
	h.Problems = slices.DeleteFunc(h.GetProblems(), l.supersedes)
	failures := slices.DeleteFunc(slices.Clone(h.GetProblems()), (*quorumpb.Problem).GetWarning)
	warnings := slices.DeleteFunc(h.GetProblems(), func(p *quorumpb.Problem) bool { return !p.GetWarning() })
	h.Healthy = !slices.ContainsFunc(failures, func(p *quorumpb.Problem) bool { return !p.GetSilenced() })
	h.Problems = slices.Concat(failures, warnings)
	return h
}

// hasValidCertificate reports whether f is about a route's certificate that has not expired yet. It must not hold up the
// scripts that wait for the cluster's health.
func (l list) hasValidCertificate(f *clusterpb.Finding) bool {
	cause := finding.CauseOf(f.GetCode())
	if cause != whypb.Cause_CAUSE_ROUTE_ORDER_FAILED && cause != whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING {
		return false
	}
	h, _ := l.state.Host(f.GetSubject().GetId())
	end := routes.Status(l.state, h, l.at).GetNotAfter()
	return end != nil && end.AsTime().After(l.at)
}

// supersedes reports whether a problem only repeats a manager's warnings, which the list has folded into their causes.
func (l list) supersedes(p *quorumpb.Problem) bool {
	n, _ := l.state.Node(p.GetNodeId())
	isStatus := p.GetFinding() == nil && p.GetWarning() && p.GetCheck() == quorumpb.Problem_CHECK_MANAGER
	return isStatus && len(n.GetDescription().GetWarnings()) > 0 && !l.survey.lacksQuorum()
}

// isCauseOf reports whether a manager's finding is the first one that explains why its status fails the check.
func isCauseOf(status *quorumpb.Problem, f *clusterpb.Finding) bool {
	switch {
	case status == nil || status.GetWarning() || status.GetFinding() != nil:
		return false
	case status.GetCheck() == quorumpb.Problem_CHECK_DISK:
		return finding.CauseOf(f.GetCode()) == whypb.Cause_CAUSE_DISK_PRESSURE
	}
	return judge.DisablesNode(f) && f.GetKey() != finding.KeyDown
}

// problemOf rates a finding for the cluster as a whole. The cluster works around a failed worker, and a failing service
// is not a fault of the cluster. It cannot work around a broken data path or route certificate.
func problemOf(f *clusterpb.Finding) *quorumpb.Problem {
	p := &quorumpb.Problem{Check: quorumpb.Problem_CHECK_MANAGER, Warning: true, Message: f.GetCause(), Finding: f}
	p.Silenced = f.GetSilence() != nil
	switch subject := f.GetSubject(); subject.GetKind() {
	case clusterpb.FindingSubject_KIND_NODE:
		p.Check, p.NodeId, p.Message = quorumpb.Problem_CHECK_NODE, subject.GetId(), subject.GetName()+": "+f.GetCause()
		if judge.BreaksTraffic(f) {
			p.Check, p.Warning = quorumpb.Problem_CHECK_NETWORK, false
		}
	case clusterpb.FindingSubject_KIND_ROUTE:
		// Failed requests are a fault of the service, and any client can cause them.
		isTraffic := finding.CauseOf(f.GetCode()) == whypb.Cause_CAUSE_ROUTE_FAILING
		p.Check, p.Warning = quorumpb.Problem_CHECK_ROUTE, isTraffic || f.GetSeverity() != finding.SeverityError
	case clusterpb.FindingSubject_KIND_VOLUME:
		p.Check = quorumpb.Problem_CHECK_BACKUP
	case clusterpb.FindingSubject_KIND_SERVICE:
		p.Check = quorumpb.Problem_CHECK_SERVICE
	default:
	}
	return p
}
