package node

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestShownFindingsAreNotRepeated(t *testing.T) {
	v := &controlpb.NodeView{Node: &clusterpb.Node{
		Id: "a", Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		Description: &clusterpb.NodeDescription{Warnings: []string{"drops", "silent", "low"}, Findings: []*clusterpb.Finding{
			{Code: "forward-drop", Cause: "drops below the low limit"},
			{Code: "tunnel-closed", Cause: "silent", PeerId: "b"},
			{Code: "disk-pressure", Cause: "low", Severity: clusterpb.Finding_SEVERITY_WARNING},
		}},
	}}
	shown := map[string]string{"a": "forward-drop", "b": "tunnel-closed", "c": "disk-pressure"}
	got := WarningsExcept([]Row{{View: v, conditions: conditionsOf(v)}}, func(id, code string) bool { return shown[id] == code })
	if len(got.Rows) != 1 || got.Rows[0].Text != "low" {
		t.Errorf("got %v", got)
	}
}
