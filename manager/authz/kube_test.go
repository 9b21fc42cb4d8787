package authz

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/internal/claims"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

const (
	claimMount   = `containers{image:"nginx" mounts{target:"/data" volume{volume{name:"shop_data"}}}}`
	pendingClaim = `{spec{name:"shop_data" options{key:"type" value:"unbound"}}}`
)

func TestClaimIsPrivilegedWhileAnEarlierVolumeRemains(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:4}`, `create_volume{spec{name:"shop_data"}}`,
		`change_stack{name:"shop" documents_index:100 successors{key:"shop_data" value` + pendingClaim + `}}`,
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	if privilege(store.State(), "shop_db", parse(t, new(clusterpb.TaskSpec), claimMount)) == "" {
		t.Error("a deployer may mount the claim")
	}
}

func TestWaitingWorkloadGainsNoPersistentVolume(t *testing.T) {
	for role, rejected := range map[string]bool{"ROLE_DEPLOYER": true, "ROLE_VIEWER": false, "ROLE_ADMIN": false} {
		store := apitest.New(t)
		for _, change := range []string{
			`create_cluster{id:"c" format:4 spec{oidc{groups{grant{role:` + role + `}}}}}`,
			`put_service{id:"db" spec{name:"shop_db" labels{key:"com.docker.stack.namespace" value:"shop"} replicated{} task{` + claimMount + `}}}`,
		} {
			store.Commit(parse(t, new(raftpb.Change), change))
		}
		err := claims.Check(store.State(), parse(t, new(raftpb.Change), `change_stack{name:"shop" new_volumes`+pendingClaim+`}`))
		if errdefs.IsFailedPrecondition(err) != rejected {
			t.Errorf("with an unscoped %s: %v", role, err)
		}
	}
}
