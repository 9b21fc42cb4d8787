package findings

import (
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestMergedFindingOfAManagerIsOneProblem(t *testing.T) {
	full := &clusterpb.Finding{
		Code: "disk-full", Cause: "disk pressure: low; state directory: full",
		Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_NODE, Id: "m"},
	}
	managers := &quorumpb.GetHealthResponse{Problems: []*quorumpb.Problem{{NodeId: "m", Message: "m: state directory: full; disk pressure: low"}}}
	l := list{state: state.NewState(), survey: &survey{health: managers}, findings: []*clusterpb.Finding{full}}
	if got := withFindings(l).GetProblems(); len(got) != 1 || got[0].GetFinding() != full {
		t.Errorf("got %v", got)
	}
}

func TestStatusOfAManagerIsPairedByCode(t *testing.T) {
	var found []*clusterpb.Finding
	for _, code := range []string{"forward-drop", "containerd-hung", "disk-pressure"} {
		found = append(found, &clusterpb.Finding{Code: code, Cause: "same words", Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_NODE, Id: "m"}})
	}
	for check, want := range map[quorumpb.Problem_Check]string{
		quorumpb.Problem_CHECK_MANAGER: "containerd-hung", quorumpb.Problem_CHECK_DISK: "disk-pressure", quorumpb.Problem_CHECK_ROLE: "",
	} {
		managers := &quorumpb.GetHealthResponse{Problems: []*quorumpb.Problem{{Check: check, NodeId: "m", Message: "m: same words"}}}
		got := withFindings(list{state: state.NewState(), survey: &survey{health: managers}, findings: found}).GetProblems()
		if got[0].GetCheck() != check || got[0].GetFinding().GetCode() != want {
			t.Errorf("%s: got %v", check, got)
		}
	}
}

func TestOnlyTheFirstWarningOfAManagerHasItsCheck(t *testing.T) {
	found := finding.OfNode("m", "m", []*clusterpb.Finding{{Code: "disk-pressure", Cause: "low"}, {Code: "node-warning", Cause: "odd"}})
	managers := &quorumpb.GetHealthResponse{Problems: []*quorumpb.Problem{{Check: quorumpb.Problem_CHECK_MANAGER, NodeId: "m", Warning: true}}}
	var got []quorumpb.Problem_Check
	for _, p := range withFindings(list{state: state.NewState(), survey: &survey{health: managers}, findings: found}).GetProblems() {
		if p.GetFinding() != nil {
			got = append(got, p.GetCheck())
		}
	}
	if want := []quorumpb.Problem_Check{quorumpb.Problem_CHECK_MANAGER, quorumpb.Problem_CHECK_NODE}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHealthHasOneProblemPerFault(t *testing.T) {
	w, v := controltest.New(t), &survey{health: &quorumpb.GetHealthResponse{}}
	silent := func(peer string) *clusterpb.Finding {
		return &clusterpb.Finding{Code: "tunnel-closed", Cause: peer + " is silent", Key: peer, PeerId: peer, Severity: finding.SeverityError}
	}
	drop := &clusterpb.Finding{Code: "forward-drop", Cause: "it drops", Severity: finding.SeverityError}
	for id, found := range map[string][]*clusterpb.Finding{"a": {silent("c")}, "b": {drop, silent("c")}, "c": {silent("a"), silent("b")}, "d": {silent("c")}} {
		d := &clusterpb.NodeDescription{Hostname: id, Findings: finding.OfNode(id, id, found)}
		for _, f := range found {
			d.Warnings = append(d.Warnings, f.GetCause())
		}
		w.AddNode(id)
		w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: id, Description: d}))
		v.health.Problems = append(v.health.Problems, &quorumpb.Problem{
			Check: quorumpb.Problem_CHECK_MANAGER, NodeId: id, Warning: true, Message: id + ": " + strings.Join(d.GetWarnings(), "; "),
		})
	}
	var got []string
	for _, p := range withFindings(list{}.next(w.State, v, w.Now)).GetProblems() {
		got = append(got, p.GetFinding().GetCode()+" "+p.GetMessage())
	}
	if want := []string{"forward-drop b: it drops", "tunnel-closed c: a is silent (affects the paths to a, d)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailedRequestsLeaveTheClusterHealthy(t *testing.T) {
	for cause, want := range map[whypb.Cause]bool{whypb.Cause_CAUSE_ROUTE_FAILING: true, whypb.Cause_CAUSE_ROUTE_ORDER_FAILED: false} {
		f := judge.NewFinding(&clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: "shop.test"}, cause, "")
		h := withFindings(list{state: state.NewState(), survey: &survey{health: &quorumpb.GetHealthResponse{}}, findings: []*clusterpb.Finding{f}})
		if h.GetHealthy() != want || len(h.GetProblems()) != 1 {
			t.Errorf("%s: got %v", cause, h)
		}
	}
}

func TestRemediesWithoutQuorum(t *testing.T) {
	w, v := controltest.New(t), &survey{health: &quorumpb.GetHealthResponse{}}
	for _, cause := range []whypb.Cause{whypb.Cause_CAUSE_NO_QUORUM, whypb.Cause_CAUSE_NODE_UNREACHABLE, whypb.Cause_CAUSE_BACKUP_FAILED} {
		v.health.Problems = append(v.health.Problems, &quorumpb.Problem{Finding: judge.NewFinding(judge.NodeSubject(w.State, "m"), cause, "")})
	}
	got := derive(w.State, v, w.Now)
	if !strings.HasSuffix(got[0].GetRemedy(), "swarm recover") || !strings.HasSuffix(got[1].GetRemedy(), "why self") || strings.Contains(got[2].GetRemedy(), "muster") {
		t.Errorf("got %v", got)
	}
}
