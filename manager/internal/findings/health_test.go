package findings

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
)

func TestMergedFindingOfAManagerIsOneProblem(t *testing.T) {
	full := &clusterpb.Finding{
		Code: "disk-full", Cause: "disk pressure: low; state directory: full",
		Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_NODE, Id: "m"},
	}
	managers := &quorumpb.GetHealthResponse{Problems: []*quorumpb.Problem{{NodeId: "m", Message: "m: state directory: full; disk pressure: low"}}}
	if got := withFindings(managers, []*clusterpb.Finding{full}).GetProblems(); len(got) != 1 || got[0].GetFinding() != full {
		t.Errorf("got %v", got)
	}
}
