package authz

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestStartingTasksNeedsTheVolumeInScope(t *testing.T) {
	store, volume := apitest.New(t), mount(`name:"bank"`)
	for _, change := range []string{
		`create_cluster{id:"c" format:2}`, `create_volume{spec{name:"bank"}}`,
		service("web", "SHOP replicated{replicas:2}", "", volume), service("job", "SHOP replicated_job{completions:1}", "", volume),
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`))
	web, _ := store.State().Service("web")
	job, _ := store.State().Service("job")
	scale := func(replicas int) *raftpb.Change {
		c := parse(t, new(raftpb.Change), service("web", fmt.Sprintf("SHOP replicated{replicas:%d}", replicas), "", volume))
		c.GetPutService().Version = web.GetVersion()
		return c
	}
	run := parse(t, new(raftpb.Change), fmt.Sprintf(`set_job_status{service_id:"job" status{version:%d last_number:9 runs{number:9}}}`, job.GetJob().GetVersion()))
	for _, change := range []*raftpb.Change{scale(3), run, state.AutoscaleService(web, &clusterpb.AutoscalePolicy{Max: 5}, 2, "")} {
		if err := s.Change(access.UpdateService, change); !errdefs.IsPermissionDenied(err) {
			t.Errorf("%v: %v, want it denied", change, err)
		}
	}
	for _, change := range []*raftpb.Change{scale(1), state.PauseService(web, true), state.DeleteService("web")} {
		if err := s.Change(access.UpdateService, change); err != nil {
			t.Errorf("%v: %v", change, err)
		}
	}
}

// A spec in the service's history references a name that now belongs to another team's object. A deployer must not
// start a rollout that would roll back to that spec on failure.
func TestFallbackIsInScope(t *testing.T) {
	for _, first := range []string{
		service("web", "SHOP", `networks{network:"bank"}`, ""), service("web", "SHOP", "", secret("bank")), service("web", "SHOP", "", mount(`name:"bank"`)),
	} {
		store := apitest.New(t)
		change := func(text string) *raftpb.Change {
			c := parse(t, new(raftpb.Change), text)
			if old, exists := store.State().Service(c.GetPutService().GetId()); exists {
				c.GetPutService().Version = old.GetVersion()
			}
			return c
		}
		for _, text := range []string{
			`create_cluster{id:"c" format:2}`, `create_network{id:"bank" spec{name:"bank"} subnets:"10.1.0.0/24"}`, putSecret("bank", "", "1"),
			`create_volume{spec{name:"bank"}}`, first, service("web", "SHOP", "", ""),
		} {
			store.Commit(change(text))
		}
		web, _ := store.State().Service("web")
		store.Commit(change(fmt.Sprintf(`set_update_status{service_id:"web" spec_version:%d status{version:%d state:STATE_COMPLETED slots:1 progress{slot:1 failed:true}}}`,
			web.GetSpecVersion(), web.GetUpdate().GetVersion())))
		s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`))
		if err := s.Change(access.UpdateService, change(service("web", "SHOP", "", `command:"false"`))); !errdefs.IsPermissionDenied(err) {
			t.Errorf("after %s: %v, want it denied", first, err)
		}
	}
}
