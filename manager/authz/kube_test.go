package authz

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/internal/privilege"
	"github.com/muster/muster/proto/access"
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
	if privilege.Of(store.State(), "shop_db", parse(t, new(clusterpb.TaskSpec), claimMount)) == "" {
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

func TestWorkloadOfAnAccountGainsNoPersistentVolume(t *testing.T) {
	for role, rejected := range map[string]bool{"edit": true, "view": false} {
		store := apitest.New(t)
		for _, change := range []string{
			`create_cluster{id:"c" format:4}`,
			`change_stack{documents_index:100 documents{resource:"clusterrolebindings" name:"b" author{role:ROLE_ADMIN} ` +
				`content:'{"roleRef":{"name":"` + role + `"},"subjects":[{"kind":"Group","name":"system:serviceaccounts"}]}'}}`,
			`put_service{id:"db" spec{name:"shop_db" labels{key:"com.docker.stack.namespace" value:"shop"} ` +
				`labels{key:"muster.kube.owner" value:"deployments/db"} replicated{} task{` + claimMount + `}}}`,
		} {
			store.Commit(parse(t, new(raftpb.Change), change))
		}
		err := claims.Check(store.State(), parse(t, new(raftpb.Change), `change_stack{name:"shop" new_volumes`+pendingClaim+`}`))
		if errdefs.IsFailedPrecondition(err) != rejected {
			t.Errorf("with the role %s: %v", role, err)
		}
	}
}

func TestLiveFileDoesNotReachAnEarlierPrivilegedTask(t *testing.T) {
	const config = `put_file{id:"f" no_roll:true spec{kind:FILE_KIND_CONFIG name:"f" live{source:"a"}} version:%d content:%q}`
	for _, privileged := range []bool{true, false} {
		store := apitest.New(t)
		for _, change := range []string{
			`create_cluster{id:"c" format:4}`, fmt.Sprintf(config, 0, "old"), `put_service{id:"web" spec{name:"web" replicated{} task{containers{}}}}`,
			fmt.Sprintf(`create_task{task{id:"t" service_id:"web" files{file_id:"f" revision:1 live{source:"a"}} spec{containers{privileged:%t}}}}`, privileged),
		} {
			store.Commit(parse(t, new(raftpb.Change), change))
		}
		f, _ := store.State().File("f")
		deployer := NewScope(store.State(), parse(t, new(clusterpb.User), `grants{role:ROLE_DEPLOYER}`))
		err := deployer.Change(access.UpdateFile, parse(t, new(raftpb.Change), fmt.Sprintf(config, f.GetVersion(), "new")))
		if errdefs.IsPermissionDenied(err) != privileged {
			t.Errorf("privileged: %t, error: %v", privileged, err)
		}
	}
}
