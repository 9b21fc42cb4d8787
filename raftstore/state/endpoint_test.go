package state_test

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func putsEndpoint(nodeID, id, container string, addresses ...string) *raftpb.Change {
	return state.PutEndpoint(nodeID, &clusterpb.NodeEndpoint{Id: id, ContainerId: container, NetworkId: "ov", Names: []string{container}, Addresses: addresses})
}

func TestEndpoints(t *testing.T) {
	const addr = "10.7.0.9"
	type changes = []*raftpb.Change
	var full changes
	for i := range 500 {
		full = append(full, putsEndpoint("n2", fmt.Sprint("id", i), fmt.Sprint("c", i)))
	}
	task := &clusterpb.Task{Id: "t", Attachments: []*clusterpb.Attachment{{NetworkId: "ov", Addresses: []string{addr}}}}
	for name, tt := range map[string]struct {
		changes   changes
		isWantErr func(error) bool
		used      bool
	}{
		"a repeated put":             {changes: changes{putsEndpoint("n1", "e", "app")}, used: true},
		"the container starts again": {changes: changes{putsEndpoint("n1", "e2", "app", addr), state.DeleteEndpoint("n1", "e")}, used: true},
		"another node releases it":   {changes: changes{state.DeleteEndpoint("n2", "e")}, used: true},
		"its node releases it":       {changes: changes{state.DeleteEndpoint("n1", "e"), state.DeleteNetwork("ov")}},
		"its node is removed":        {changes: changes{state.DeleteNode("n1", nil), state.DeleteNetwork("ov")}},
		"its network is removed":     {changes: changes{state.DeleteNetwork("ov")}, isWantErr: errdefs.IsFailedPrecondition},
		"its address is requested":   {changes: changes{putsEndpoint("n1", "e2", "db", addr)}, isWantErr: errdefs.IsAlreadyExists},
		"a task gets its address":    {changes: changes{state.CreateTask(task)}, isWantErr: errdefs.IsConflict},
		"another node takes its ID":  {changes: changes{putsEndpoint("n2", "e", "app")}, isWantErr: errdefs.IsAlreadyExists},
		"a node exceeds the limit":   {changes: append(full, putsEndpoint("n2", "last", "last")), isWantErr: errdefs.IsResourceExhausted},
	} {
		t.Run(name, func(t *testing.T) {
			ov := storetest.Network("ov", "ov", "10.7.0.0/16")
			s := storetest.State(t, append(threeNodes(format.Third), ov, putsEndpoint("n1", "e", "app", addr))...)
			var err error
			for i := 0; i < len(tt.changes) && err == nil; i++ {
				s, err = storetest.TryAt(s, storetest.Start(), tt.changes[i])
			}
			switch {
			case tt.isWantErr != nil:
				if !tt.isWantErr(err) {
					t.Errorf("got %v", err)
				}
			case err != nil:
				t.Fatal(err)
			case s.AddressUsed(addr) != tt.used:
				t.Errorf("the address is in use: %t, want %t", !tt.used, tt.used)
			}
		})
	}
}

func TestEndpointsGolden(t *testing.T) {
	s := restoreGolden(t, "endpoints", commands([][]*raftpb.Change{
		append(threeNodes(format.Third), storetest.Network("ov", "ov", "10.7.0.0/24")),
		{putsEndpoint("n1", "e1", "app", "10.7.0.9"), putsEndpoint("n2", "e2", "db")},
		{state.DeleteEndpoint("n1", "e1")},
	}))
	if s.AddressUsed("10.7.0.9") || !s.AddressUsed("10.7.0.254") {
		t.Error("the restored state must have only the allocated address in use")
	}
}
