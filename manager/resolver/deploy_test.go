package resolver_test

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/api/stack"
	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

var (
	staleDigest   = digest.FromString("stale").String()
	currentDigest = digest.FromString("current").String()
)

// deployment is a fixture with the service API, the stack API and a real resolver. Its registry resolves every tag to
// currentDigest. A manager stores a copy of d.image whose digest is staleDigest.
type deployment struct {
	t        *testing.T
	store    *apitest.Store
	services *service.Server
	stacks   *stack.Server
	image    string
	// status, if not 0, is the HTTP status that the registry returns for every request.
	status   atomic.Int32
	sawLogin atomic.Bool
	// latest, if set, replaces currentDigest.
	latest atomic.Pointer[string]
}

func newDeployment(t *testing.T, loaded bool) *deployment {
	t.Helper()
	d := &deployment{t: t}
	registry := httptest.NewServer(d)
	t.Cleanup(registry.Close)
	d.image = strings.TrimPrefix(registry.URL, "http://") + "/app:latest"
	d.store = apitest.New(t,
		state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
		state.PutNode(&raftpb.PutNode{Id: "n", Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}),
		state.ObserveNode(&raftpb.ObserveNode{Id: "n", Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{
			{Name: d.image, Digest: staleDigest, Loaded: loaded, TaggedAt: 1},
		}}}),
	)
	images := &resolver.Resolver{HostsDir: t.TempDir()}
	preview := func(*state.State, *clusterpb.Service, *clusterpb.Service) []*controlpb.PlannedSlot { return nil }
	d.services = &service.Server{Store: d.store, Images: images, Preview: preview}
	d.stacks = &stack.Server{Store: d.store, Images: images, Preview: preview}
	return d
}

// ServeHTTP serves only HEAD requests, like a registry whose pull quota is used up.
func (d *deployment) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "" {
		d.sawLogin.Store(true)
	}
	w.Header().Set("Retry-After", "21600") // too long to wait for
	switch status := int(d.status.Load()); {
	case status != 0:
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(status)
	case r.Method == http.MethodHead:
		w.Header().Set("Content-Type", ocispec.MediaTypeImageIndex)
		w.Header().Set("Content-Length", "7")
		w.Header().Set("Docker-Content-Digest", *cmp.Or(d.latest.Load(), &currentDigest))
	default:
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

func specOf(containers ...*clusterpb.ContainerSpec) *clusterpb.ServiceSpec {
	s := &clusterpb.ServiceSpec{Name: "web", Task: &clusterpb.TaskSpec{Containers: containers}}
	spec.SetReplicas(s, 1)
	return s
}

func mountOf(name string) []*clusterpb.Mount {
	return []*clusterpb.Mount{{Target: "/data", ReadOnly: true, Source: &clusterpb.Mount_Image{Image: &clusterpb.ImageMount{Image: name}}}}
}

// write creates or updates the service.
func (d *deployment) write(s *clusterpb.ServiceSpec, plan, allowUnresolved bool) (warnings []string, err error) {
	if _, exists := d.store.State().ServiceByName("web"); !exists {
		r, err := d.services.CreateService(d.t.Context(), &controlpb.CreateServiceRequest{Spec: s, AllowUnresolved: allowUnresolved})
		return r.GetWarnings(), err
	}
	r, err := d.services.UpdateService(d.t.Context(), &controlpb.UpdateServiceRequest{
		Service: "web", Spec: s, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS, Plan: plan, AllowUnresolved: allowUnresolved,
	})
	return r.GetWarnings(), err
}

func (d *deployment) deploy(s *clusterpb.ServiceSpec, plan, _ bool) (warnings []string, err error) {
	r, err := d.stacks.Apply(d.t.Context(), &controlpb.ApplyRequest{
		Stack: "shop", Objects: &clusterpb.ObjectSet{Services: []*clusterpb.DeclaredService{{Spec: s}}},
		Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS, Plan: plan,
	})
	return r.GetPlan().GetWarnings(), err
}

// expect checks which digest the tasks run for d.image. It also checks that the error, or the only warning, contains
// the expected text.
func (d *deployment) expect(warnings []string, err error, wantDigest, wantWarning, wantErr string) {
	d.t.Helper()
	svc, _ := d.store.State().ServiceByName("web")
	got := ""
	for name := range pod.Images(svc.GetSpec().GetTask()) {
		if after, ok := strings.CutPrefix(pod.Pinned(svc.GetImages(), name), d.image+"@"); ok {
			got = after
		}
	}
	if got != wantDigest {
		d.t.Errorf("tasks run digest %q, want %q", got, wantDigest)
	}
	if (err != nil) != (wantErr != "") || err != nil && !strings.Contains(err.Error(), wantErr) {
		d.t.Errorf("error = %v, want %q", err, wantErr)
	}
	if wantWarning == "" && len(warnings) > 0 || wantWarning != "" && (len(warnings) != 1 || !strings.Contains(warnings[0], wantWarning)) {
		d.t.Errorf("warnings = %q, want %q", warnings, wantWarning)
	}
}

func TestRegistryErrorNeverPinsACopySilently(t *testing.T) {
	other := "other@" + currentDigest
	uses := map[string]func(name string) *clusterpb.ServiceSpec{
		"main": func(name string) *clusterpb.ServiceSpec { return specOf(&clusterpb.ContainerSpec{Image: name}) },
		"sidecar": func(name string) *clusterpb.ServiceSpec {
			return specOf(&clusterpb.ContainerSpec{Image: other}, &clusterpb.ContainerSpec{Name: "side", Role: pod.Sidecar, Image: name})
		},
		"mount": func(name string) *clusterpb.ServiceSpec {
			return specOf(&clusterpb.ContainerSpec{Image: other, Mounts: mountOf(name)})
		},
	}
	calls := map[string]func(*deployment, *clusterpb.ServiceSpec, bool, bool) ([]string, error){
		"service": (*deployment).write, "stack": (*deployment).deploy,
	}
	for callName, call := range calls {
		for useName, use := range uses {
			t.Run(callName+"/"+useName, func(t *testing.T) {
				d := newDeployment(t, false)
				step := func(status int32, name string, plan bool, wantDigest, wantWarning, wantErr string) {
					t.Helper()
					d.status.Store(status)
					warnings, err := call(d, use(name), plan, false)
					d.expect(warnings, err, wantDigest, wantWarning, wantErr)
				}
				step(http.StatusUnauthorized, d.image, false, "", "", "requires a login")
				step(http.StatusForbidden, d.image, false, "", "", "403")
				step(http.StatusNotFound, d.image, false, "", "", "does not have it")
				step(http.StatusTooManyRequests, d.image, false, staleDigest, "429", "")
				step(0, d.image, false, currentDigest, "", "")
				step(http.StatusTooManyRequests, d.image, true, currentDigest, "keeps "+currentDigest, "")
				step(http.StatusServiceUnavailable, d.image, false, currentDigest, "503", "")
				step(http.StatusTooManyRequests, strings.TrimSuffix(d.image, ":latest"), false, currentDigest, "429", "")
				step(http.StatusUnauthorized, d.image, true, currentDigest, "", "requires a login")
			})
		}
	}
}

func TestLoadedImageNeedsNoRegistry(t *testing.T) {
	d := newDeployment(t, true)
	d.status.Store(http.StatusUnauthorized)
	warnings, err := d.write(specOf(&clusterpb.ContainerSpec{Image: d.image}), false, false)
	d.expect(warnings, err, staleDigest, "", "")
}

// Docker's clients write the digest into the spec, and send the bare tag when their lookup fails.
func TestRegistryErrorKeepsADigestInTheSpec(t *testing.T) {
	d := newDeployment(t, false)
	warnings, err := d.write(specOf(&clusterpb.ContainerSpec{Image: d.image + "@" + currentDigest}), false, true)
	d.expect(warnings, err, currentDigest, "", "")
	for _, status := range []int32{http.StatusUnauthorized, http.StatusTooManyRequests} {
		d.status.Store(status)
		warnings, err = d.write(specOf(&clusterpb.ContainerSpec{Image: d.image}), false, true)
		d.expect(warnings, err, currentDigest, "keeps "+currentDigest, "")
	}
	warnings, err = d.write(specOf(&clusterpb.ContainerSpec{Image: d.image}), false, false)
	d.expect(warnings, err, currentDigest, "", "429")
}

func TestUnresolvedSidecarDoesNotUnpinTheMainImage(t *testing.T) {
	d := newDeployment(t, false)
	warnings, err := d.write(specOf(
		&clusterpb.ContainerSpec{Image: d.image}, &clusterpb.ContainerSpec{Name: "side", Role: pod.Sidecar, Image: "127.0.0.1:1/side"},
	), false, true)
	d.expect(warnings, err, currentDigest, "127.0.0.1:1/side", "")
}

func TestLoginIsNotSentToTheRegistryOfAMount(t *testing.T) {
	d := newDeployment(t, false)
	d.status.Store(http.StatusUnauthorized)
	auth := credential.Login{Username: "user", Password: "secret", ServerAddress: "example.com"}.Header()
	_, err := d.write(specOf(&clusterpb.ContainerSpec{Image: "example.com/app@" + currentDigest, RegistryAuth: auth, Mounts: mountOf(d.image)}), false, false)
	if err == nil || d.sawLogin.Load() {
		t.Errorf("error = %v, the other registry received the login: %t", err, d.sawLogin.Load())
	}
}
