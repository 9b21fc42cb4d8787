package findings

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
)

// withFindings returns a copy of the managers' health in which each finding has one problem.
func withFindings(managers *quorumpb.GetHealthResponse, found []*clusterpb.Finding) *quorumpb.GetHealthResponse {
	h, unmatched := proto.CloneOf(managers), byID(found)
	for _, p := range h.GetProblems() {
		p.Finding = unmatched[finding.ID(p.GetFinding())]
		delete(unmatched, finding.ID(p.GetFinding()))
	}
	own := h.GetProblems()
	for _, f := range found {
		if unmatched[finding.ID(f)] == nil {
			continue
		}
		added := problemOf(f)
		// The managers' check already quotes a manager's status message.
		i := slices.IndexFunc(own, func(p *quorumpb.Problem) bool {
			return p.GetFinding() == nil && p.GetNodeId() == added.GetNodeId() && quotes(p, f)
		})
		switch {
		case i < 0:
			h.Problems = append(h.Problems, added)
		case own[i].GetWarning() && !added.GetWarning():
			own[i].Finding, own[i].Check, own[i].Warning = f, added.GetCheck(), false
		default:
			own[i].Finding = f
		}
	}
	failures := slices.DeleteFunc(slices.Clone(h.GetProblems()), (*quorumpb.Problem).GetWarning)
	warnings := slices.DeleteFunc(h.GetProblems(), func(p *quorumpb.Problem) bool { return !p.GetWarning() })
	h.Healthy, h.Problems = len(failures) == 0, slices.Concat(failures, warnings)
	return h
}

// quotes reports whether a problem's message contains all parts of a finding's cause, in any order.
func quotes(p *quorumpb.Problem, f *clusterpb.Finding) bool {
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
		p.Check, p.Warning = quorumpb.Problem_CHECK_ROUTE, f.GetSeverity() != finding.SeverityError
	case clusterpb.FindingSubject_KIND_SERVICE:
		p.Check = quorumpb.Problem_CHECK_SERVICE
	default:
	}
	return p
}
