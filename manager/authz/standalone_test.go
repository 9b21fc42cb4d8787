package authz

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Only an admin may access a standalone container. Other roles are denied even if the container's
// name and labels match their scope.
func TestStandaloneContainersNeedAnAdmin(t *testing.T) {
	own := id.NewStandalone()
	requests := map[access.Permission][]proto.Message{
		access.ReadService: {
			&containerspb.GetContainerRequest{ContainerId: own}, &containerspb.MeasureContainerRequest{ContainerId: own},
			&containerspb.WaitContainerRequest{ContainerId: own}, &insidepb.ListProcessesRequest{ContainerId: own},
		},
		"logs service": {&containerspb.ReadLogRequest{ContainerId: own}},
		access.ExecService: {
			&insidepb.OpenSessionRequest{Kind: &insidepb.OpenSessionRequest_Start{Start: &insidepb.Start{ContainerId: own}}},
			&insidepb.ResizeContainerRequest{ContainerId: own}, &insidepb.ForwardPortRequest{ContainerId: own},
			&insidepb.ResolveUserRequest{ContainerId: own},
			&insidepb.StatPathRequest{ContainerId: own}, &insidepb.ReadArchiveRequest{ContainerId: own}, &insidepb.WriteArchiveRequest{ContainerId: own},
		},
		access.UpdateService: {&insidepb.KillContainerRequest{ContainerId: own}, &insidepb.PauseTaskRequest{TaskId: own}},
	}
	st := apitest.New(t).State()
	for _, role := range []string{"viewer", "deployer", "deployer,stack=shop", "operator", "operator,stack=shop", "admin"} {
		grant, err := access.ParseGrant(role)
		if err != nil {
			t.Fatal(err)
		}
		s, admin := NewScope(st, &clusterpb.User{Name: "ann", Grants: []*clusterpb.Grant{grant}}), role == "admin"
		check := func(m proto.Message, err error) {
			if admin && err != nil || !admin && !errdefs.IsPermissionDenied(err) {
				t.Errorf("%s, %T: %v", role, m, err)
			}
		}
		for permission, list := range requests {
			for _, r := range list {
				check(r, s.Request(permission, r))
			}
		}
		for _, r := range []proto.Message{&containerspb.LocateContainerResponse{ContainerId: own}, &insidepb.FindContainerResponse{ContainerId: own}} {
			check(r, s.Response(r))
		}
		inScope := &clusterpb.Task{ServiceName: "shop_web", ServiceLabels: map[string]string{"com.docker.stack.namespace": "shop"}}
		list := &containerspb.ListContainersResponse{Containers: []*containerspb.Container{
			{Task: inScope}, {Task: inScope, Standalone: &standalonepb.Container{Id: own}},
		}}
		if err := s.Response(list); err != nil || len(list.GetContainers()) == 0 || (len(list.GetContainers()) == 2) != admin {
			t.Errorf("%s lists %v: %v", role, list, err)
		}
	}
}

// In state format 2, a node's report lists the volume of a standalone container without marking it as
// standalone. A scoped deployer is still denied access, because the volume is outside the deployer's scope.
func TestScopeProtectsStandaloneVolumes(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{`create_cluster{id:"c" format:2}`, `put_node{id:"n"}`, `observe_node{id:"n" volumes{volumes{spec{name:"data"} used_at{}}}}`} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`))
	for action, err := range map[string]error{
		"remove":  s.Request("remove volume", &controlpb.RemoveVolumeRequest{Name: "data"}),
		"back up": s.Request(access.UseVolume, &controlpb.BackupVolumeRequest{Name: "data"}),
		"restore": s.Request(access.UseVolume, &controlpb.RestoreVolumeRequest{Name: "data", Replace: true}),
		"mount":   s.Change(access.UpdateService, parse(t, new(raftpb.Change), service("web", "SHOP", "", mount(`name:"data" SHOP`)))),
	} {
		if !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "data") {
			t.Errorf("%s: %v, want the volume denied", action, err)
		}
	}
}

// A deployer may not use a standalone volume, even if the deployer's role has no scope. Once an
// admin's task has mounted the volume, it is no longer standalone and the deployer may use it.
func TestStandaloneVolumesNeedAnAdmin(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{`create_cluster{id:"c" format:3}`, `put_node{id:"n"}`} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	for _, standalone := range []bool{true, false} {
		store.Commit(parse(t, new(raftpb.Change), fmt.Sprintf(`observe_node{id:"n" volumes{volumes{spec{name:"data"} used_at{} standalone:%t}}}`, standalone)))
		s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER}`))
		for action, err := range map[string]error{
			"back up":  s.Request(access.UseVolume, &controlpb.BackupVolumeRequest{Name: "data"}),
			"restore":  s.Request(access.UseVolume, &controlpb.RestoreVolumeRequest{Name: "data", Replace: true}),
			"mount":    s.Change(access.UpdateService, parse(t, new(raftpb.Change), service("web", "", "", mount(`name:"data"`)))),
			"template": s.Change(access.UpdateService, parse(t, new(raftpb.Change), service("web", "", "", mount(`name:"d{{.Service.Labels.x}}"`)))),
		} {
			if (err != nil) != standalone || standalone && !strings.Contains(err.Error(), `standalone volume "data"`) {
				t.Errorf("%s, standalone=%t: %v", action, standalone, err)
			}
		}
	}
}

// A volume that the cluster defined before a node created it is not admin-only, so an admin can use a
// standalone container to populate a team's volume. If the node created the volume first, it stays admin-only.
func TestVolumeThatTheClusterDefinedFirstIsNotStandalone(t *testing.T) {
	for copyCreated, allowed := range map[string]bool{"seconds:99999999999": true, "seconds:1": false} {
		store := apitest.New(t)
		for _, change := range []string{
			`create_cluster{id:"c" format:3}`, `put_node{id:"n"}`, `create_volume{spec{name:"data"}}`,
			`observe_node{id:"n" volumes{volumes{spec{name:"data"} used_at{} standalone:true created_at{` + copyCreated + `}}}}`,
		} {
			store.Commit(parse(t, new(raftpb.Change), change))
		}
		s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER}`))
		if err := s.Request(access.UseVolume, &controlpb.BackupVolumeRequest{Name: "data"}); (err == nil) != allowed {
			t.Errorf("copy created at %s: %v", copyCreated, err)
		}
	}
}

// A container's stray copy does not lock a deployer out of a volume that the cluster had first.
func TestLaterStandaloneCopyNeedsNoAdmin(t *testing.T) {
	const report = `observe_node{id:%q volumes{volumes{spec{name:"data"} created_at{seconds:%d} used_at{seconds:%[2]d} standalone:%t}}}`
	for created, denied := range map[int]bool{1: true, 3: false} {
		store := apitest.New(t)
		for _, change := range []string{
			`create_cluster{id:"c" format:4}`, `put_node{id:"a"}`, `put_node{id:"b"}`, fmt.Sprintf(report, "a", created, true), fmt.Sprintf(report, "b", 2, false),
		} {
			store.Commit(parse(t, new(raftpb.Change), change))
		}
		s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER}`))
		if err := s.Request(access.UseVolume, &controlpb.BackupVolumeRequest{Name: "data"}); (err != nil) != denied {
			t.Errorf("with a standalone copy created at %d: %v", created, err)
		}
	}
}

// The settings of a removed standalone volume do not count as the cluster's definition of its successor.
func TestRecreatedStandaloneVolumeNeedsAnAdmin(t *testing.T) {
	const report = `observe_node{id:"n" volumes{volumes{spec{name:"data"} created_at{seconds:%d} used_at{seconds:%[1]d} standalone:true}}}`
	for change, kept := range map[string]bool{
		`update_volume{name:"data" labels{key:"a" value:"b"}}`:   false,
		`set_volume_status{name:"data" standby{target:"other"}}`: true,
	} {
		store := apitest.New(t)
		for _, step := range []string{`create_cluster{id:"c" format:4}`, `put_node{id:"n"}`, fmt.Sprintf(report, 1), change, `observe_node{id:"n" volumes{}}`} {
			store.Commit(parse(t, new(raftpb.Change), step))
		}
		if _, ok := store.State().Volume("data"); ok != kept {
			t.Errorf("after %s: the record exists: %t, want %t", change, ok, kept)
		}
		store.Commit(parse(t, new(raftpb.Change), fmt.Sprintf(report, 2)))
		s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER}`))
		if err := s.Request(access.UseVolume, &controlpb.BackupVolumeRequest{Name: "data"}); err == nil || !strings.Contains(err.Error(), "standalone volume") {
			t.Errorf("after %s: %v", change, err)
		}
	}
}
