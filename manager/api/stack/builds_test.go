package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// storedImages resolves only the tags that nodes have reported. It queries no registry.
type storedImages struct{}

func (storedImages) Resolve(_ context.Context, st *state.State, name, _ string) (*clusterpb.ResolvedImage, error) {
	if found, ok := resolver.Stored(st, name); ok {
		return found, nil
	}
	return nil, errdefs.ErrNotFound
}

// buildFixture is a stack whose services web and db run version 1 of the built image app.
type buildFixture struct {
	*fixture
	tags []*clusterpb.NodeImage
}

func withBuilds(t *testing.T, stateFormat uint32) *buildFixture {
	t.Helper()
	f := &buildFixture{fixture: newFixture(t)}
	f.Images = storedImages{}
	f.store.Commit(state.RaiseFormat(stateFormat, nil))
	f.store.Commit(state.PutNode(&raftpb.PutNode{Id: "m", Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}))
	mainOf(f.web).Image, mainOf(f.db).Image = "app", "app"
	f.build("app", 1)
	f.mustTry(always)
	return f
}

func buildDigest(version int) string { return fmt.Sprintf("sha256:%d%063d", version, 0) }

// build sets a tag on the manager, as the deploys of the stacks do, or else as a user does.
func (f *buildFixture) build(name string, version int, stacks ...string) {
	built := &clusterpb.NodeImage{
		Name: "docker.io/library/" + name + ":latest", Digest: buildDigest(version), Loaded: true,
		TaggedAt: int64(f.store.State().Index), BuiltFor: stacks,
	}
	f.report(built)
}

func (f *buildFixture) report(i *clusterpb.NodeImage) {
	f.tags = slices.DeleteFunc(slices.Clone(f.tags), func(other *clusterpb.NodeImage) bool { return other.GetName() == i.GetName() })
	f.tags = append(f.tags, i)
	f.store.Commit(state.ObserveNode(&raftpb.ObserveNode{Id: "m", Images: &raftpb.NodeImages{Images: f.tags}}))
}

// release builds and deploys version 2.
func (f *buildFixture) release() {
	f.t.Helper()
	f.build("app", 2, "shop")
	f.deploy(2, "")
}

// deploy checks the version of every declared service after a deploy, and the deploy's only warning.
func (f *buildFixture) deploy(version int, warning string, options ...func(*request)) {
	f.t.Helper()
	p := f.mustTry(append([]func(*request){always}, options...)...)
	for _, s := range f.set.GetServices() {
		name := s.GetSpec().GetName()
		equal(f.t, "image of "+name, f.service(name).GetImages()[0].GetPinned(), "app:latest@"+buildDigest(version))
	}
	got := strings.Join(p.GetWarnings(), "\n")
	if len(p.GetWarnings()) != min(1, len(warning)) || !strings.Contains(got, warning) || len(p.GetKeptImages()) != len(p.GetWarnings()) {
		f.t.Errorf("warnings %q and kept images %q, want %q", got, p.GetKeptImages(), warning)
	}
}

func updateImages(r *request) { r.UpdateImages = true }

const (
	keepsUndone = `image "app": the stack keeps its version, sha256:100000000000, because the stack was rolled back from the latest build; ` +
		"to run that build, deploy with --update-images"
	keepsStaging = "because the latest build is from the deploy of another stack (staging)"
	undone       = "to 1: change db [image], change web [image]"
)

func TestDeployLeavesOutABuild(t *testing.T) {
	for name, tt := range map[string]struct {
		cause   func(*buildFixture)
		warning string
	}{
		"manual rollback":    {func(f *buildFixture) { f.release(); f.rollback(1, undone) }, keepsUndone},
		"automatic rollback": {func(f *buildFixture) { f.release(); f.fail("web"); f.fail("db") }, keepsUndone},
		"another stack":      {func(f *buildFixture) { f.build("app", 2, "staging") }, keepsStaging},
	} {
		t.Run(name+"/for longer than the histories", func(t *testing.T) {
			f := withBuilds(t, format.Seventh)
			tt.cause(f)
			for i := range 25 {
				mainOf(f.web).Env = []string{fmt.Sprint("N=", i)}
				f.deploy(1, tt.warning)
			}
		})
		t.Run(name+"/for a new service", func(t *testing.T) {
			f := withBuilds(t, format.Seventh)
			tt.cause(f)
			mainOf(f.declare("worker")).Image = "app"
			f.deploy(1, tt.warning, func(r *request) { r.Resolve = 0 })
			f.set.Services = nil
			mainOf(f.declare("renamed")).Image = "app"
			f.deploy(1, tt.warning, prune)
		})
		t.Run(name+"/after its size changes", func(t *testing.T) {
			f := withBuilds(t, format.Seventh)
			tt.cause(f)
			was := f.tags[0]
			f.report(&clusterpb.NodeImage{
				Name: was.GetName(), Digest: was.GetDigest(), Loaded: true, TaggedAt: was.GetTaggedAt(), BuiltFor: was.GetBuiltFor(), SizeBytes: 1,
			})
			f.deploy(1, tt.warning)
		})
		t.Run(name+"/until it is requested", func(t *testing.T) {
			f := withBuilds(t, format.Seventh)
			tt.cause(f)
			f.deploy(2, "", updateImages)
			mainOf(f.declare("worker")).Image = "app"
			f.deploy(2, "")
		})
		for _, stacks := range [][]string{nil, {"shop"}, {"shop", "staging"}} {
			t.Run(fmt.Sprint(name, "/until it is built again for ", stacks), func(t *testing.T) {
				f := withBuilds(t, format.Seventh)
				tt.cause(f)
				f.build("app", 2, stacks...)
				f.deploy(2, "")
			})
		}
	}
}

func TestFirstDeployRunsAnyBuild(t *testing.T) {
	f := withBuilds(t, format.Seventh)
	f.release()
	f.rollback(1, undone)
	f.set = &clusterpb.ObjectSet{}
	mainOf(f.declare("copy")).Image = "app"
	f.deploy(2, "", func(r *request) { r.Stack = "other" })
}

func TestOlderFormatRecordsNoRolledBackBuild(t *testing.T) {
	f := withBuilds(t, format.Sixth)
	f.build("app", 2)
	f.deploy(2, "")
	f.rollback(1, undone)
	f.deploy(2, "")
}

func TestRepeatingAFailedBuildFails(t *testing.T) {
	f := withBuilds(t, format.Seventh)
	f.release()
	f.fail("web")
	f.fail("db")
	equal(t, "rejected by a repeat", len(f.mustTry(always).GetRejectedImages()), 1)
	mainOf(f.web).Env = []string{"A=1"}
	equal(t, "rejected by another change", len(f.mustTry(always).GetRejectedImages()), 0)

	f.release()
	f.rollback(1, "to 1: change db [image], change web [task.env.A] [image]")
	mainOf(f.web).Env = nil
	equal(t, "rejected after an undo", len(f.mustTry(always).GetRejectedImages()), 0)
}

func TestUndoneBuildWithoutAnotherVersionNeedsConfirmation(t *testing.T) {
	f := withBuilds(t, format.Seventh)
	f.build("migrate", 3, "shop")
	mainOf(f.declare("migrate")).Image = "migrate"
	f.mustTry(always)
	f.rollback(1, "to 1: remove migrate")
	got := strings.Join(f.mustTry(never, onlyPlan).GetToConfirm(), "\n")
	if !strings.Contains(got, `image "migrate": the stack was rolled back from this build`) {
		t.Errorf("to confirm: %q", got)
	}
	equal(t, "to confirm on request", len(f.mustTry(always, onlyPlan, updateImages).GetToConfirm()), 0)
}
