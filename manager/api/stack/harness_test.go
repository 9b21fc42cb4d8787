package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/service"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

type (
	request     = controlpb.ApplyRequest
	serviceSpec = clusterpb.ServiceSpec
)

// registry resolves every tag to the digest of its current version. The image "missing" does not
// exist.
type registry struct {
	version int
	delay   time.Duration
	calls   atomic.Int32
}

func (r *registry) Resolve(_ context.Context, _ *state.State, ref, _ string) (*clusterpb.ResolvedImage, error) {
	r.calls.Add(1)
	time.Sleep(r.delay)
	if ref == "missing" {
		return nil, fmt.Errorf("no such image: %w", errdefs.ErrNotFound)
	}
	return &clusterpb.ResolvedImage{Image: ref, Pinned: fmt.Sprintf("%s@sha256:%062x%02x", ref, ref, r.version)}, nil
}

// fixture is a server and a declaration of the stack "shop" for tests to edit.
type fixture struct {
	*Server
	t        testing.TB
	store    *apitest.Store
	registry *registry
	set      *clusterpb.ObjectSet
	web, db  *serviceSpec
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	f := &fixture{t: t, registry: &registry{}, store: apitest.New(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c"}))}
	f.Server = &Server{
		Store: f.store, Images: f.registry,
		Preview: func(_ *state.State, _, next *clusterpb.Service) []*controlpb.PlannedSlot {
			return []*controlpb.PlannedSlot{{Slot: spec.Replicas(next.GetSpec())}}
		},
		View: (&service.Server{Tally: func(*state.State, *clusterpb.Service) (uint32, uint32) { return 1, 0 }}).View,
	}
	f.set = &clusterpb.ObjectSet{
		Networks: []*clusterpb.NetworkSpec{{Name: "net"}},
		Files:    []*clusterpb.DeclaredFile{newFile(file.Secret, "key", "hunter2"), newFile(file.Config, "conf", "one")},
		Volumes:  []*clusterpb.DeclaredVolume{{Spec: &clusterpb.VolumeSpec{Name: "data"}}},
	}
	f.web, f.db = f.declare("web"), f.declare("db")
	useResources(f.web)
	return f
}

// deployed returns a fixture with its first revision applied.
func deployed(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.apply("create net, create key, create conf, create data, create db, create web")
	return f
}

func newSpec(name string) *serviceSpec {
	s := &serviceSpec{Name: name, Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "v1"}}}}
	spec.SetReplicas(s, 1)
	return s
}

func useResources(s *serviceSpec) {
	s.Task.Networks = storetest.Networks("net")
	mainOf(s).Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: "key"}, {Kind: file.Config, Name: "conf"}}
	mainOf(s).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Volume{
		Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data", Labels: ownedBy("shop")}},
	}}}
}

func newFile(kind clusterpb.FileKind, name, content string) *clusterpb.DeclaredFile {
	return &clusterpb.DeclaredFile{Spec: &clusterpb.FileSpec{Kind: kind, Name: name}, Content: []byte(content)}
}

func mainOf(s *serviceSpec) *clusterpb.ContainerSpec { return pod.Main(s.GetTask()) }

func publish(number uint32) []*clusterpb.Port {
	return []*clusterpb.Port{{Published: number, Target: 80, Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS}}
}

func ownedBy(name string) map[string]string { return map[string]string{stack.Label: name} }

func prune(r *request)      { r.Prune = true }
func pruneFiles(r *request) { r.PruneFiles = true }
func overwrite(r *request)  { r.OnDrift = controlpb.OnDrift_ON_DRIFT_OVERWRITE }
func keep(r *request)       { r.OnDrift = controlpb.OnDrift_ON_DRIFT_KEEP }
func onlyPlan(r *request)   { r.Plan = true }
func always(r *request)     { r.Resolve = controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS }
func never(r *request)      { r.Resolve = controlpb.ResolveImages_RESOLVE_IMAGES_NEVER }

func (f *fixture) declare(name string) *serviceSpec {
	s := newSpec(name)
	f.set.Services = append(f.set.Services, &clusterpb.DeclaredService{Spec: s})
	return s
}

func (f *fixture) try(options ...func(*request)) (*controlpb.StackPlan, error) {
	r := &request{Stack: "shop", Objects: f.set}
	for _, option := range options {
		option(r)
	}
	resp, err := f.Apply(f.t.Context(), r)
	return resp.GetPlan(), err
}

// apply runs a dry run, a deploy, and a second deploy. The dry run and the first deploy must report want. Only the
// first deploy may write, and it may write only one log entry.
func (f *fixture) apply(want string, options ...func(*request)) *controlpb.StackPlan {
	f.t.Helper()
	index := f.store.State().Index
	planned, planErr := f.try(append(options, onlyPlan)...)
	done, err := f.try(options...)
	again, againErr := f.try(options...)
	if err := errors.Join(planErr, err, againErr); err != nil {
		f.t.Fatal(err)
	}
	if summary(planned) != want || summary(done) != want {
		f.t.Fatalf("planned %q and applied %q, want %q", summary(planned), summary(done), want)
	}
	if !done.GetUnchanged() {
		index++
	}
	if !again.GetUnchanged() || f.store.State().Index != index {
		f.t.Fatalf("log index = %d, want %d; reapplying the same input gave %q", f.store.State().Index, index, summary(again))
	}
	return done
}

// expectRejected expects the plan and the write to fail with the same error, without a proposal.
func (f *fixture) expectRejected(is func(error) bool, want string, options ...func(*request)) {
	f.t.Helper()
	proposals := f.store.Proposals
	_, planErr := f.try(append(options, onlyPlan)...)
	_, err := f.try(options...)
	if !is(err) || !is(planErr) || !strings.HasPrefix(err.Error(), want) || planErr.Error() != err.Error() || f.store.Proposals != proposals {
		f.t.Fatalf("the plan: %v\nthe write: %v\nwant: %s", planErr, err, want)
	}
}

func (f *fixture) rollback(to uint64, want string) {
	f.t.Helper()
	resp, err := f.RollbackStack(f.t.Context(), &controlpb.RollbackStackRequest{Stack: "shop", To: to})
	if got := fmt.Sprintf("to %d: %s", resp.GetTo(), summary(resp.GetPlan())); got != want && (err == nil || !strings.HasPrefix(err.Error(), want)) {
		f.t.Fatalf("rollback %q, %v, want %q", got, err, want)
	}
}

// summary lists the changed and drifted objects, with their field names.
func summary(p *controlpb.StackPlan) string {
	var parts []string
	for _, o := range p.GetObjects() {
		part := strings.ToLower(strings.TrimPrefix(o.GetAction().String(), "ACTION_")) + " " + o.GetObject().GetName()
		for _, c := range o.GetFields() {
			part += " [" + c.GetField() + "]"
		}
		for _, c := range o.GetDrift() {
			part += " drift:" + c.GetField()
		}
		if o.GetAction() != stack.Keep || len(o.GetDrift()) > 0 {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ", ")
}

func (f *fixture) service(name string) *clusterpb.Service {
	svc, _ := f.store.State().ServiceByName(name)
	return svc
}

// edit returns a manual change to a service. It creates the service if necessary.
func (f *fixture) edit(name string, change func(*serviceSpec)) *raftpb.Change {
	svc := f.service(name)
	s := proto.CloneOf(cmp.Or(svc.GetSpec(), newSpec(name)))
	change(s)
	return state.PutService(&raftpb.PutService{Id: cmp.Or(svc.GetId(), name), Version: svc.GetVersion(), Spec: s, Images: svc.GetImages()})
}

// fail rolls a service back as the cluster does after a failed rollout.
func (f *fixture) fail(name string) {
	svc := f.service(name)
	f.store.Commit(state.RollBack(svc.GetId(), svc.GetSpecVersion(), rollout.Begin(true, "", time.Now()), rollout.Retreat(svc)))
}

// secret returns the secret "key" and its current content.
func (f *fixture) secret() (*clusterpb.File, string) {
	key, _ := f.store.State().FileByName(file.Secret, "key")
	content, _ := f.store.State().FileContent(key.GetId(), file.Present(key).GetNumber())
	return key, string(content)
}

// sweep removes the stack's retired objects, as the stack controller would. It then checks which kinds of objects
// remain.
func (f *fixture) sweep(want string) {
	f.t.Helper()
	f.store.Commit(state.SweepStack("shop"))
	var kinds []string
	for _, ref := range f.store.State().Refs() {
		if ref.ID != "" {
			kinds = append(kinds, string(ref.Kind))
		}
	}
	equal(f.t, "what is left", strings.Join(slices.Compact(kinds), " "), want)
}

func equal[T comparable](t testing.TB, desc string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", desc, got, want)
	}
}
