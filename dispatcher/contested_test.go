package dispatcher

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestControlPortConflictIsLogged checks that the leader logs the node and port when a node's control port
// conflicts with a published port.
func TestControlPortConflictIsLogged(t *testing.T) {
	tm := newTestTerm(t, &fakeStore{st: storetest.State(t, state.PutService(&raftpb.PutService{Id: "s1", Spec: &clusterpb.ServiceSpec{
		Name: "web", Ports: []*clusterpb.Port{{Target: 80, Published: 9000, Mode: clusterpb.Port_MODE_INGRESS}},
	}}))})
	var logged bytes.Buffer
	tm.log = slog.New(slog.NewTextHandler(&logged, nil))
	for addr, want := range map[string]string{"192.0.2.1:9001": "", "192.0.2.1:9000": "hostname=alpha port=9000/tcp"} {
		logged.Reset()
		tm.warnContested(t.Context(), &clusterpb.Node{Id: "n1"}, &clusterpb.NodeDescription{Hostname: "alpha", ControlAddr: addr})
		if got := strings.TrimSpace(logged.String()); (got == "") != (want == "") || !strings.HasSuffix(got, want) {
			t.Errorf("at %s: got %q, want %q", addr, got, want)
		}
	}
}
