package state_test

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestUsersOwnTheirCredentials(t *testing.T) {
	user := func(name string, version uint64, credentialID string) *raftpb.Change {
		return state.PutUser(&clusterpb.User{
			Name: name, Version: version, Credentials: []*clusterpb.Credential{{Id: credentialID}},
			Grants: []*clusterpb.Grant{{Role: clusterpb.Role_ROLE_DEPLOYER, Stack: "shop"}},
		})
	}
	s := restoreGolden(t, "user", commands([][]*raftpb.Change{
		{cluster(), user("alice", 0, "first"), user("bob", 0, "his")},
		{user("alice", 1, "second")},
		{state.DeleteUser("bob")},
	}))
	for credentialID, want := range map[string]string{"first": "", "second": "alice", "his": ""} {
		if got := state.UsersOf(s).Owner(credentialID).GetName(); got != want {
			t.Errorf("credential %s belongs to %q, want %q", credentialID, got, want)
		}
	}
	if _, err := storetest.TryAt(s, s.Time, user("eve", 0, "second")); !errdefs.IsAlreadyExists(err) {
		t.Errorf("taking another user's credential: %v, want already exists", err)
	}
	if _, err := storetest.TryAt(s, s.Time, user("alice", 1, "third")); !errdefs.IsConflict(err) {
		t.Errorf("changing an old version: %v", err)
	}
}
