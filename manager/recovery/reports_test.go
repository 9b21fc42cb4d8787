package recovery

import (
	"fmt"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestFalseReportsCannotHideNewerNode checks that a lying node cannot hide a newer node by reporting a wrong
// address or fabricated nodes.
func TestFalseReportsCannotHideNewerNode(t *testing.T) {
	names := func(nodes ...*clusterpb.FormerNode) Finding {
		return Finding{Node: &clusterpb.FormerNode{Id: id.New()}, Answer: &recoverypb.ProbeResponse{NewerNodes: nodes}}
	}
	late := &clusterpb.FormerNode{Id: id.New(), Addr: "192.0.2.9:2377"}
	wrong := &clusterpb.FormerNode{Id: late.GetId(), Addr: "192.0.2.1:1"}
	var junk []*clusterpb.FormerNode
	for i := range maxNamed {
		junk = append(junk, &clusterpb.FormerNode{Id: fmt.Sprintf("%025d", i), Addr: wrong.GetAddr()})
	}
	for name, found := range map[string][]Finding{
		"a wrong address": {names(late), names(late), names(wrong, wrong, wrong)},
		"made-up nodes":   {names(junk...), names(late), names(late)},
	} {
		if got := newerNodes(state.NewState(), found); len(got) > maxNamed || got[0].GetId() != late.GetId() || got[0].GetAddr() != late.GetAddr() {
			t.Errorf("%s: got %d nodes, starting with %v", name, len(got), got[0])
		}
	}
}
