package findings

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// withFindings returns a copy of the managers' health in which each finding has one problem.
func withFindings(l list) *quorumpb.GetHealthResponse {
	h, unmatched := proto.CloneOf(l.survey.health), byID(l.findings)
	for _, p := range h.GetProblems() {
		p.Finding = unmatched[finding.ID(p.GetFinding())]
		delete(unmatched, finding.ID(p.GetFinding()))
	}
	own := h.GetProblems()
	for _, f := range l.findings {
		if unmatched[finding.ID(f)] == nil {
			continue
		}
		added := problemOf(f)
		// The managers' check already quotes a manager's status message.
		i := slices.IndexFunc(own, func(p *quorumpb.Problem) bool {
			return p.GetFinding() == nil && p.GetNodeId() == added.GetNodeId() && quotes(p, f)
		})
		if i < 0 {
			h.Problems = append(h.Problems, added)
			continue
		}
		own[i].Finding = f
		narrow(l.state, own[i])
		if own[i].GetWarning() && !added.GetWarning() {
			own[i].Check, own[i].Warning = added.GetCheck(), false
		}
	}
	h.Problems = slices.DeleteFunc(h.GetProblems(), l.supersedes)
	failures := slices.DeleteFunc(slices.Clone(h.GetProblems()), (*quorumpb.Problem).GetWarning)
	warnings := slices.DeleteFunc(h.GetProblems(), func(p *quorumpb.Problem) bool { return !p.GetWarning() })
	h.Healthy, h.Problems = len(failures) == 0, slices.Concat(failures, warnings)
	return h
}

// narrow reduces a manager's status message to the conditions of the problem's finding. It keeps their exact texts,
// by which they are redacted for scoped users.
func narrow(st *state.State, p *quorumpb.Problem) {
	n, _ := st.Node(p.GetNodeId())
	all := slices.Concat(n.GetDescription().GetTroubles(), n.GetDescription().GetWarnings())
	own := slices.DeleteFunc(slices.Clone(all), func(text string) bool { return !strings.Contains(p.GetFinding().GetCause(), text) })
	if len(own) > 0 && len(own) < len(all) {
		p.Message = state.NodeName(st, n.GetId()) + ": " + strings.Join(own, "; ")
	}
}

// supersedes reports whether a problem only repeats a manager's warnings, which the list has folded into their causes.
func (l list) supersedes(p *quorumpb.Problem) bool {
	n, _ := l.state.Node(p.GetNodeId())
	isStatus := p.GetFinding() == nil && p.GetWarning() && p.GetCheck() == quorumpb.Problem_CHECK_MANAGER
	return isStatus && len(n.GetDescription().GetWarnings()) > 0 && !l.survey.lacksQuorum()
}

// quotes reports whether a problem's message contains all parts of a finding's cause, in any order.
func quotes(p *quorumpb.Problem, f *clusterpb.Finding) bool {
	if p.GetCheck() == quorumpb.Problem_CHECK_DISK && !strings.Contains(f.GetCause(), diskspace.Check) {
		return false // the problem is about another part of the status
	}
	return !slices.ContainsFunc(strings.Split(f.GetCause(), "; "), func(part string) bool { return !strings.Contains(p.GetMessage(), part) })
}

// problemOf rates a finding for the cluster as a whole. The cluster works around a failed worker, and a failing service
// is not a fault of the cluster. It cannot work around a broken data path or route certificate.
func problemOf(f *clusterpb.Finding) *quorumpb.Problem {
	p := &quorumpb.Problem{Check: quorumpb.Problem_CHECK_MANAGER, Warning: true, Message: f.GetCause(), Finding: f}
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
