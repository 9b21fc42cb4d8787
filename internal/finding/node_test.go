package finding

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestOfNodeMergesAndSanitizes(t *testing.T) {
	var got []string
	for _, f := range OfNode("id", "n1", []*clusterpb.Finding{
		{Code: "Not a code", Cause: "a\nb\x1b", Remedy: "fix", Subject: &clusterpb.FindingSubject{Id: "other"}},
		{Code: "node-locked", Cause: "one", Commands: []string{"true", "a\nb", strings.Repeat("x", 2*maxText)}},
		{Code: "node-locked", Cause: "two", Commands: []string{"true", "sync"}, Severity: SeverityError},
	}) {
		got = append(got, fmt.Sprintln(ID(f), SeverityName(f), Line(f), f.GetCommands()))
	}
	if want := []string{
		"node-locked/id/ error one; two [node-locked]. On n1: muster swarm unlock [true sync]\n",
		"node-warning/id/ warning a; b\uFFFD [node-warning]. fix []\n",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOfNodeLimitsTheListAndKeepsErrors(t *testing.T) {
	for _, size := range []int{1, 4 * maxText} {
		var reported []*clusterpb.Finding
		for i := range 1000 {
			reported = append(reported, &clusterpb.Finding{Code: "newer", Key: fmt.Sprint(i), Cause: strings.Repeat("x", size)})
		}
		reported[999].Severity = SeverityError
		list, total := OfNode("id", "n1", reported), 0
		for _, f := range list {
			total += proto.Size(f)
		}
		if len(list) > maxFindings || total > maxListSize || ID(list[0]) != "newer/id/999" {
			t.Errorf("%d findings of %d bytes, starting with %s", len(list), total, ID(list[0]))
		}
	}
}
