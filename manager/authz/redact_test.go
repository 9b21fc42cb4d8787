package authz

import (
	"strings"
	"testing"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	nodepb "github.com/muster/muster/proto/node/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestMessageTextIsRedacted(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:2}`,
		`create_network{id:"vault" spec{name:"vault"} subnets:"10.1.0.0/24" subnets:"fd00:1::/64"}`,
		`create_network{id:"front" spec{name:"front" SHOP} subnets:"10.2.0.0/24"}`,
		`create_volume{spec{name:"ledger"}}`, `create_volume{spec{name:"lent"}}`, putSecret("bank_pw", "", "1"),
		service("web", "SHOP", "", mount(`name:"lent"`)), service("db", "", "", ""), service("node", "", "", ""), service("app", "", "", ""),
		service("back", "", "", ""), service("backup", "", "", ""), service("login", "", "", ""), service("from", "", "", ""),
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_VIEWER stack:"shop"}`))
	const same = ""
	for text, want := range map[string]string{
		"port 80 is taken by db, not by web":                     "port 80 is taken by (hidden), not by web",
		"waiting for task db.1.x7 to release volume ledger.":     "waiting for task (hidden) to release volume (hidden).",
		`dial db:5432: no secret "bank_pw" in network vault`:     `dial (hidden):5432: no secret "(hidden)" in network (hidden)`,
		"no route to 10.1.0.7:80 or [fd00:1::7]:80":              "no route to (hidden):80 or [(hidden)]:80",
		"waiting for task removed.1 to stop":                     "waiting for task (hidden) to stop",
		"service node fills the node":                            "service (hidden) fills the node",
		"preempted by removed (priority 1)":                      "preempted by (hidden) (priority 1)",
		"m1 is unwell: data plane: cannot reach 198.51.100.7:53": "m1 is unwell: data plane: " + withheld,
		"task web.1 at 10.2.0.7 in front: volume lent is paused": same,
		"pull app:latest from 192.0.2.1: not found":              same,
		"web was rolled back from the latest version":            same,
		"the backup failed: run muster login":                    same,
		"port 80 is taken by back, and service from is down":     "port 80 is taken by (hidden), and service (hidden) is down",
		"node-a backup and the db.1":                             "node-a (hidden) and the (hidden)",
	} {
		if want == same {
			want = text
		}
		resp := &whypb.WhyResponse{Chain: []*whypb.Step{{Text: text}}, Also: []string{text}, LastLines: []string{text}}
		if err := s.Response(resp); err != nil || resp.GetChain()[0].GetText() != want || resp.GetAlso()[0] != want || resp.GetLastLines()[0] != text {
			t.Errorf("%v, %v; want %q, and the log line unchanged", resp, err, want)
		}
		restores := &controlpb.StartRestoreResponse{Volumes: []*controlpb.RestoreView{{Restore: &clusterpb.VolumeRestore{Obstacle: text}}}}
		if err := s.Response(restores); err != nil || restores.GetVolumes()[0].GetRestore().GetObstacle() != want {
			t.Errorf("%v, %v; want %q", restores, err, want)
		}
		stored := &clusterpb.Task{ServiceId: "web", Status: &clusterpb.TaskStatus{Err: text}}
		list := &controlpb.ListTasksResponse{Tasks: []*clusterpb.Task{stored}}
		if err := s.Response(list); err != nil || list.GetTasks()[0].GetStatus().GetErr() != want || stored.GetStatus().GetErr() != text {
			t.Errorf("%v, %v; want %q, and the state's task unchanged: %v", list, err, want, stored)
		}
	}
}

// TestDenialHidesTheName fails if package access rewords a denial so that concealedError no longer finds the name.
func TestDenialHidesTheName(t *testing.T) {
	s := NewScope(apitest.New(t).State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`))
	for kind, p := range map[string]access.Permission{
		event.Service: access.UpdateService, event.Network: access.UseNetwork, event.Secret: access.UseFile, event.Config: access.UseFile,
	} {
		err := s.check(p, access.Object{Kind: kind, Name: "vault"})
		if err == nil || strings.Contains(err.Error(), "vault") || !strings.Contains(err.Error(), hidden) {
			t.Errorf("%s: got %v, want a denial without the name", kind, err)
		}
	}
}

func TestScopedUserSeesNoExposedObjects(t *testing.T) {
	for scope, want := range map[string]int{``: 2, `stack:"shop"`: 1} {
		s := NewScope(apitest.New(t).State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_VIEWER `+scope+`}`))
		h := parse(t, new(quorumpb.GetHealthResponse), `problems{check:CHECK_BACKUP} problems{check:CHECK_ACCESS}`)
		if err := s.Response(h); err != nil || len(h.GetProblems()) != want {
			t.Errorf("scope %q: %v, %v; want %d problems", scope, h, err, want)
		}
	}
}

// A node's status has a warning before the state does.
func TestStatusWarningsAreSummarized(t *testing.T) {
	s := NewScope(apitest.New(t).State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_VIEWER stack:"shop"}`))
	r := &nodepb.GetStatusResponse{Warnings: []string{"log drivers: dial 198.51.100.7:514"}}
	if err := s.Response(r); err != nil || r.GetWarnings()[0] != "log drivers: "+withheld {
		t.Errorf("got %v, %v; want only the name of the check", r, err)
	}
}

func TestProblemsWithTheFindingOfANodeAreSummarized(t *testing.T) {
	s := NewScope(apitest.New(t).State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_VIEWER stack:"shop"}`))
	for _, check := range []string{"CHECK_NODE", "CHECK_MANAGER"} {
		h := parse(t, new(quorumpb.GetHealthResponse), `problems{check:`+check+` warning:true node_id:"m" message:"m1: log drivers: dial 198.51.100.7:514"
			finding{subject{kind:KIND_NODE id:"m" name:"m1"} cause:"log drivers: dial 198.51.100.7:514"}}`)
		if err := s.Response(h); err != nil || h.GetProblems()[0].GetMessage() != "m1: log drivers: "+withheld {
			t.Errorf("got %v, %v; want only the name of the check", h, err)
		}
	}
}

func TestFindingOfANodeNamesOnlyTheServicesInScope(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{`create_cluster{id:"c" format:2}`, service("web", "SHOP", "", ""), service("db", "", "", "")} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_VIEWER stack:"shop"}`))
	for key, want := range map[string]string{
		"down": "down|web", "service web": "service web|", "service db": "|", "service removed": "|", "task db.1 of service web": "|", "volume web": "|",
	} {
		listed := parse(t, new(clusterpb.Finding), `subject{kind:KIND_NODE} cause:"a fault" affected:["db","removed","web"] key:"`+key+`"`)
		resp := &whypb.ListFindingsResponse{Findings: []*clusterpb.Finding{listed}}
		if err := s.Response(resp); err != nil || len(resp.GetFindings()) != 1 {
			t.Fatalf("%s: %v, %v", key, resp, err)
		}
		found := resp.GetFindings()[0]
		if got := found.GetKey() + "|" + strings.Join(found.GetAffected(), ","); got != want || len(listed.GetAffected()) != 3 {
			t.Errorf("%s: got %q, want %q, and the shared finding unchanged: %v", key, got, want, listed)
		}
	}
}
