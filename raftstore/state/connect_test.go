package state_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/proto/lifecycle"
	networks "github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func connectTo(task, networkID string, addrs ...string) *raftpb.Change {
	return state.ConnectTask(&raftpb.ConnectTask{Id: task, NetworkId: networkID, Aliases: []string{"probe"}, Addresses: addrs})
}

// TestConnectGolden connects a running task to a network and disconnects it.
func TestConnectGolden(t *testing.T) {
	s := restoreGolden(t, "connect", commands([][]*raftpb.Change{
		{node("n1"), network("x1", "front", "10.0.0.0/24"), network("x2", "side", "10.1.0.0/24", "fd00::/64")},
		{inNetworks("s1", "web", "front"), task("t1", "s1"), assignIn("t1", "x1", "10.0.0.2"), task("t2", "s1"), assignIn("t2", "x1", "10.0.0.3")},
		{connectTo("t1", "x2"), connectTo("t2", "x2", "10.1.0.9")},
		{connectTo("t2", "x2")}, // rejected
		{state.DisconnectTask("t2", "x2")},
	}))
	one, _ := s.Task("t1")
	two, _ := s.Task("t2")
	if got := strings.Join(networks.In(one.GetAttachments(), "x2").GetAddresses(), " "); got != "10.1.0.254 fd00::fe" {
		t.Errorf("task addresses = %q, want 10.1.0.254 fd00::fe", got)
	}
	if networks.In(two.GetAttachments(), "x2") != nil || s.AddressUsed("10.1.0.9") {
		t.Error("the disconnected task still has its attachment or address")
	}
	s = storetest.Apply(t, s, observe("t1", lifecycle.Failed))
	s = storetest.Apply(t, s, state.DisconnectTask("t2", "x1"), task("t3", "s1"), assignIn("t3", "x1", "10.0.0.3"))
	for want, c := range map[string]*raftpb.Change{
		"task t1 does not run any more":  connectTo("t1", "x2"),
		"task t4 has no address":         connectTo("t4", "x2"),
		"task t3 is not in network side": state.DisconnectTask("t3", "x2"),
		"every task is in network":       state.DisconnectTask("t3", "ingress"),
		"network x9 is gone":             connectTo("t3", "x9"),
		"task t9 is gone":                connectTo("t9", "x2"),
		"is that of a task of service":   connectTo("t5", "x1", "10.0.0.3"),
	} {
		before := storetest.Apply(t, s, task("t4", "s1"), task("t5", "s1"), assignIn("t5", "x2", "10.1.0.5"))
		if _, err := storetest.TryAt(before, before.Time, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
