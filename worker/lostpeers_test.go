package worker

import (
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/ingress"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestLostPeerIsDrained(t *testing.T) {
	for name, tt := range map[string]struct {
		peers   []*dispatchpb.Peer
		removed []string
		drained bool
	}{
		"down":                 {drained: true},
		"another node joins":   {drained: true, peers: []*dispatchpb.Peer{{Id: "n3", Index: 3, DataAddr: "192.0.2.3"}}},
		"removed":              {removed: []string{"n2"}},
		"index is reused":      {peers: []*dispatchpb.Peer{{Id: "n3", Index: 2, DataAddr: "192.0.2.3"}}},
		"host joins again":     {peers: []*dispatchpb.Peer{{Id: "n3", Index: 3, DataAddr: "192.0.2.2"}}},
		"task's address moves": {peers: []*dispatchpb.Peer{{Id: "n3", Index: 3, DataAddr: "192.0.2.3", Attachments: attached("10.0.9.1")}}},
	} {
		t.Run(name, func(t *testing.T) {
			withMachine(t, func(m *machine) {
				routed := func() bool {
					return slices.ContainsFunc(m.plane.Want().Nodes, func(n ingress.Node) bool { return n.ID == "n2" })
				}
				m.assign()
				m.manager.Assign("n1", &dispatchpb.Assignments{Peers: tt.peers, Settings: &dispatchpb.Settings{SelfIndex: 1, RemovedNodes: tt.removed}})
				m.settle()
				m.wantMesh("")
				if routed() != tt.drained {
					m.t.Errorf("the lost node is routed: %t, want %t", routed(), tt.drained)
				}
				if time.Sleep(lostPeerDrain); routed() {
					m.t.Error("the lost node is still routed after the drain")
				}
			})
		})
	}
}
