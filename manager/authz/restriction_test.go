package authz

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestDiscardingRestrictedDataNeedsAnAdmin(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:7}`, `create_volume{spec{name:"open"}}`, `create_volume{spec{name:"written"}}`,
		`create_volume{spec{name:"labeled" labels{key:"muster.admin-only"}}}`,
		`put_volume_restriction{restriction{name:"written" writers{service:"agent" admin_only:true}}}`,
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"olga" grants{role:ROLE_OPERATOR}`))
	for _, name := range []string{"open", "written", "labeled"} {
		for _, change := range []*raftpb.Change{state.RemoveVolume(name), state.RemoveVolumeCopy(name, "node"), state.ChooseVolumeCopy(name, "")} {
			if err := s.checkDiscards(change); errdefs.IsPermissionDenied(err) != (name != "open") {
				t.Errorf("%v: %v", change, err)
			}
		}
		if err := s.checkDiscards(state.ChooseVolumeCopy(name, "node")); err != nil {
			t.Errorf("the choice of a copy of %s: %v", name, err)
		}
	}
}
