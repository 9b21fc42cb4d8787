package resolver_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

var rebuiltDigest = digest.FromString("rebuilt").String()

// newRebuild returns a cluster in which manager n built d.image, manager m built it again, and worker w has a replica
// of the second build. The registry does not have the image.
func newRebuild(t *testing.T) *deployment {
	t.Helper()
	d := newDeployment(t, true)
	d.status.Store(http.StatusNotFound)
	d.store.Commit(&raftpb.Change{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: format.Fourth, Readers: []string{"n"}}}})
	d.run("manager m, worker w, new m 20, new w 0")
	return d
}

// run applies steps of the form "ACTION NODE [TAGGED-AT]".
func (d *deployment) run(steps string) {
	for step := range strings.SplitSeq(steps, ", ") {
		var action, id string
		i := &clusterpb.NodeImage{Name: d.image, Digest: rebuiltDigest, Loaded: true}
		_, _ = fmt.Sscan(step, &action, &id, &i.TaggedAt)
		report := &raftpb.NodeImages{Images: []*clusterpb.NodeImage{i}}
		change := state.ObserveNode(&raftpb.ObserveNode{Id: id, Images: report})
		switch n, _ := d.store.State().Node(id); action {
		case "manager":
			change = state.PutNode(&raftpb.PutNode{Id: id, Version: n.GetVersion(), Role: role.Manager})
		case "worker":
			change = state.PutNode(&raftpb.PutNode{Id: id, Version: n.GetVersion(), Role: role.Worker})
		case "remove":
			change = state.DeleteNode(id, nil)
		case "rmi":
			report.Images = nil
		case "old":
			i.Digest = staleDigest
		case "deployer":
			i.Name += "@" + rebuiltDigest
		case "deployer-push":
			i.Name, i.Loaded = i.GetName()+"@"+rebuiltDigest, false
		case "push", "pull":
			i.Loaded = false
			d.status.Store(0)
		}
		d.store.Commit(change)
	}
}

func TestOldBuildWinsOnlyIfTaggedAgain(t *testing.T) {
	const superseded = "manager n has an older one"
	for name, test := range map[string]struct{ steps, digest, err string }{
		"removal":                 {"remove m", rebuiltDigest, ""},
		"demotion":                {"worker m", rebuiltDigest, ""},
		"rejoin":                  {"remove m, remove n, manager x, old x 1", rebuiltDigest, ""},
		"promotion, clock ahead":  {"worker x, old x 99, manager x, old x 99", rebuiltDigest, ""},
		"incomplete reports":      {"worker m, rmi m, rmi n, old n 1, new m 20", rebuiltDigest, ""},
		"rmi of the old build":    {"rmi n, remove m", rebuiltDigest, ""},
		"rmi of one of two loads": {"new n 30, rmi n", rebuiltDigest, ""},
		"rmi":                     {"rmi m", "", superseded},
		"prune":                   {"rmi m, rmi w", "", superseded},
		"all copies lost":         {"remove m, remove w", "", superseded},
		"push":                    {"push m 20", currentDigest, ""},
		"pull":                    {"pull n 30", rebuiltDigest, ""},
		"pull after removal":      {"remove m, pull n 30", currentDigest, ""},
		"tagged again":            {"old n 21", staleDigest, ""},
		"tagged again after rmi":  {"rmi m, old n 21", staleDigest, ""},
		"tagged on a worker":      {"old w 99", rebuiltDigest, ""},
		"removal of a deployer's": {"deployer m 21, remove m", "", "tagged by a deployer"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newRebuild(t)
			d.run(test.steps)
			warnings, err := d.deploy(specOf(&clusterpb.ContainerSpec{Image: d.image}), false, false)
			d.expect(warnings, err, test.digest, "", test.err)
			if got, ok := resolver.Stored(d.store.State(), d.image); test.err == superseded && (!ok || strings.HasSuffix(got.GetPinned(), staleDigest)) {
				t.Errorf("a pod could run the old build: %v", got)
			}
		})
	}
}

func TestRecordSurvivesTheRemovalOfAllNodes(t *testing.T) {
	d := newRebuild(t)
	web := specOf(&clusterpb.ContainerSpec{Image: d.image})
	if _, err := d.deploy(web, false, false); err != nil {
		t.Fatal(err)
	}
	d.run("remove m, remove n, remove w, manager x, old x 1, worker y, new y 0")
	warnings, err := d.deploy(web, false, false)
	d.expect(warnings, err, rebuiltDigest, "", "")
	if at := resolver.LastTaggedAt(d.store.State(), d.image); at != 20 {
		t.Errorf("a new tag must be later than %d, want 20", at)
	}
}

func TestRollbackNeedsItsImage(t *testing.T) {
	d := newRebuild(t)
	for _, next := range []string{"old n 21", "rmi m, rmi w"} {
		if _, err := d.deploy(specOf(&clusterpb.ContainerSpec{Image: d.image}), false, false); err != nil {
			t.Fatal(err)
		}
		d.run(next)
	}
	before := d.store.State()
	_, errStack := d.stacks.RollbackStack(t.Context(), &controlpb.RollbackStackRequest{Stack: "shop", To: 1})
	_, errService := d.services.RollbackService(t.Context(), &controlpb.RollbackServiceRequest{Service: "web", To: 1})
	if !errdefs.IsFailedPrecondition(errStack) || !errdefs.IsFailedPrecondition(errService) || d.store.State() != before {
		t.Fatalf("stack: %v; service: %v; want both rejected without a change", errStack, errService)
	}
	d.status.Store(0)
	_, err := d.stacks.RollbackStack(t.Context(), &controlpb.RollbackStackRequest{Stack: "shop", To: 1})
	d.expect(nil, err, rebuiltDigest, "", "")
}
