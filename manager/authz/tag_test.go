package authz

import (
	"context"
	"strings"
	"testing"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestOnlyAdminsSeeTheConflictingUser(t *testing.T) {
	const shop = `name:"shop-ci" grants{role:ROLE_DEPLOYER stack:"shop"} grants{role:ROLE_DEPLOYER name_pattern:"acme/shop"}`
	digest := "sha256:" + strings.Repeat("a", 64)
	deploy := func(ctx context.Context, blogPattern, container string) error {
		store := apitest.New(t)
		for _, change := range []string{
			`create_cluster{id:"c" format:2}`, `put_node{id:"m" spec{} role:NODE_ROLE_MANAGER}`,
			`observe_node{id:"m" images{images{name:"r.example/acme/shop/web:1@` + digest + `" digest:"` + digest + `" loaded:true tagged_at:1}}}`,
		} {
			store.Commit(parse(t, new(raftpb.Change), change))
		}
		store.Commit(state.PutUser(parse(t, new(clusterpb.User), shop)))
		store.Commit(state.PutUser(parse(t, new(clusterpb.User), `name:"blog-ci" grants{role:ROLE_DEPLOYER name_pattern:"`+blogPattern+`"}`)))
		change := parse(t, new(raftpb.Change), strings.Replace(service("shop_web", "SHOP", "", container), `"app"`, `"r.example/acme/shop/web:1"`, 1))
		_, err := WithTagCheck(ctx, func(*state.State) (*raftpb.Change, error) { return change, nil })(store.State())
		return err
	}
	deployer := context.WithValue(t.Context(), callKey{}, admittedCall{user: parse(t, new(clusterpb.User), shop), permission: access.UpdateService})

	if err := deploy(deployer, "acme/blog", ""); err != nil {
		t.Errorf("separate paths: %v", err)
	}
	if err := deploy(t.Context(), "acme", ""); err == nil || !strings.Contains(err.Error(), "blog-ci (deployer,name=acme) may write") {
		t.Errorf("an admin gets %v, want the user and its role", err)
	}
	if err := deploy(deployer, "acme", ""); err == nil || !strings.Contains(err.Error(), "another user") || strings.Contains(err.Error(), "blog") {
		t.Errorf("a deployer gets %v, want no name", err)
	}
	if err := deploy(t.Context(), "acme/blog", "privileged:true"); err == nil || !strings.Contains(err.Error(), "has privileges") {
		t.Errorf("a privileged service: %v, want it rejected", err)
	}
}
