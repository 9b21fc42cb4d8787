package resolver

import (
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// serve starts a registry that requires user:secret and returns its host.
func serve(t *testing.T) string {
	t.Helper()
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u, p, _ := r.BasicAuth(); u != "user" || p != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	u, err := url.Parse(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	return u.Host
}

// push pushes a random image to the registry and returns its digest.
func push(t *testing.T, ref string) v1.Hash {
	t.Helper()
	image, err := random.Image(100, 1)
	if err != nil {
		t.Fatal(err)
	}
	return write(t, ref, image)
}

func write(t *testing.T, ref string, image v1.Image) v1.Hash {
	t.Helper()
	tag, err := name.NewTag(ref)
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Write(tag, image, remote.WithAuth(&authn.Basic{Username: "user", Password: "secret"})); err != nil {
		t.Fatal(err)
	}
	digest, err := image.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return digest
}

func login(text string) string { return base64.URLEncoding.EncodeToString([]byte(text)) }

// stateWithImage returns a state in which a manager has an image.
func stateWithImage(t *testing.T, image string, digest v1.Hash, loaded bool) *state.State {
	t.Helper()
	return stateWithImageOn(t, clusterpb.NodeRole_NODE_ROLE_MANAGER, image, digest, loaded)
}

func stateWithImageOn(t *testing.T, role clusterpb.NodeRole, image string, digest v1.Hash, loaded bool) *state.State {
	t.Helper()
	return storetest.State(t,
		state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
		state.PutNode(&raftpb.PutNode{Id: "n", Spec: &clusterpb.NodeSpec{}, Role: role}),
		state.ObserveNode(&raftpb.ObserveNode{Id: "n", Description: &clusterpb.NodeDescription{Hostname: "alpha"}, Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{
			{Name: image, Digest: digest.String(), Loaded: loaded, TaggedAt: 1},
		}}}),
	)
}

func TestResolve(t *testing.T) {
	host := serve(t)
	image := host + "/team/web:1"
	here := push(t, image)
	loaded := v1.Hash{Algorithm: "sha256", Hex: strings.Repeat("1", 64)}
	nothing := storetest.State(t)
	right := login(`{"username": "user", "password": "secret"}`)
	// usedAs returns a state in which only a worker has the image, and services have pinned it.
	usedAs := func(digests ...v1.Hash) *state.State {
		s := stateWithImageOn(t, clusterpb.NodeRole_NODE_ROLE_WORKER, image, loaded, true)
		for i, digest := range digests {
			id := fmt.Sprint("s", i)
			s = storetest.Apply(t, s, state.PutService(&raftpb.PutService{
				Id: id, Spec: &clusterpb.ServiceSpec{Name: id}, Images: []*clusterpb.ResolvedImage{{Image: image, Pinned: image + "@" + digest.String()}},
			}))
		}
		return s
	}
	claimed := image + "@" + loaded.String()
	pinnedByHand := storetest.Apply(t, usedAs(), state.PutService(&raftpb.PutService{
		Id: "s", Spec: &clusterpb.ServiceSpec{Name: "s"}, Images: []*clusterpb.ResolvedImage{{Image: claimed, Pinned: claimed}},
	}))
	tests := map[string]struct {
		state       *state.State
		image, auth string
		want        string // the digest, or part of the error
		kind        func(error) bool
	}{
		"from the registry":               {nothing, image, right, here.String(), nil},
		"loaded image wins over registry": {stateWithImage(t, image, loaded, true), image, right, loaded.String(), nil},
		"registry wins over pulled copy":  {stateWithImage(t, image, loaded, false), image, right, here.String(), nil},
		"pulled copy, no login":           {stateWithImage(t, image, loaded, false), image, "", "requires a login", errdefs.IsFailedPrecondition},
		"a worker's image is ignored": {
			stateWithImageOn(t, clusterpb.NodeRole_NODE_ROLE_WORKER, image, loaded, true), image, right, here.String(), nil,
		},
		"only a worker has the image": {
			stateWithImageOn(t, clusterpb.NodeRole_NODE_ROLE_WORKER, image, loaded, true), image, "", "only worker alpha has an image of that name", errdefs.IsFailedPrecondition,
		},
		"manager is gone, services use the image":     {usedAs(loaded, loaded), image, "", loaded.String(), nil},
		"worker's digest differs from the one in use": {usedAs(here), image, "", "only worker alpha", errdefs.IsFailedPrecondition},
		"spec has both tag and digest":                {pinnedByHand, image, "", "only worker alpha", errdefs.IsFailedPrecondition},
		"services use different digests":              {usedAs(loaded, here), image, "", "only worker alpha", errdefs.IsFailedPrecondition},

		"no login":                {nothing, image, "", "requires a login", errdefs.IsFailedPrecondition},
		"a wrong login":           {nothing, image, login(`{"username": "user", "password": "?"}`), "--with-registry-auth", errdefs.IsFailedPrecondition},
		"no such tag":             {nothing, host + "/team/web:2", right, "does not have it", errdefs.IsNotFound},
		"registry is unreachable": {nothing, "127.0.0.1:1/web", "", "check the name and the nodes' connectivity (DNS, firewall, proxy), or give it to a node", errdefs.IsFailedPrecondition},
		"malformed login":         {nothing, image, "?", "registry credential", errdefs.IsFailedPrecondition},
		"invalid image name":      {nothing, "UPPER", "", "UPPER", errdefs.IsInvalidArgument},
	}
	for desc, tt := range tests {
		t.Run(desc, func(t *testing.T) {
			got, err := (&Resolver{HostsDir: t.TempDir()}).Resolve(t.Context(), tt.state, tt.image, tt.auth)
			if tt.kind == nil {
				if want := fmt.Sprintf("%s@%s", image, tt.want); err != nil || got.GetPinned() != want || got.GetImage() != tt.image {
					t.Errorf("%q, %v, want %q", got.GetPinned(), err, want)
				}
				return
			}
			if !tt.kind(err) || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), tt.image) {
				t.Errorf("got %v, want %q, the image name and the expected error kind", err, tt.want)
			}
			// Older clients look for the quoted image in the message.
			if tt.image != "UPPER" && (call.ReasonOf(err) != call.ReasonImageUnresolved || call.SubjectOf(err) != tt.image ||
				!strings.Contains(err.Error(), `image "`+tt.image+`"`)) {
				t.Errorf("%v has the reason %q and the subject %q", err, call.ReasonOf(err), call.SubjectOf(err))
			}
		})
	}
}

// TestPlatformOfASingleImage checks that managers resolve the platform of an image without an
// index, if the image specifies one.
func TestPlatformOfASingleImage(t *testing.T) {
	host := serve(t)
	for architecture, want := range map[string]string{"arm64": "linux/arm64", "": ""} {
		image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: architecture})
		if err != nil {
			t.Fatal(err)
		}
		single := host + "/team/single" + architecture + ":1"
		write(t, single, image)
		got, err := (&Resolver{HostsDir: t.TempDir()}).Resolve(t.Context(), storetest.State(t), single, login(`{"username": "user", "password": "secret"}`))
		if err != nil {
			t.Fatal(err)
		}
		summary := ""
		for _, p := range got.GetPlatforms() {
			summary += p.GetOs() + "/" + p.GetArchitecture()
		}
		if summary != want {
			t.Errorf("%q is for %q, want %q", architecture, summary, want)
		}
	}
}

// TestUnresponsiveRegistryTimesOut checks that a request to an unresponsive registry times out.
func TestUnresponsiveRegistryTimesOut(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer s.Close()
	r := &Resolver{HostsDir: t.TempDir(), Timeout: 50 * time.Millisecond}
	_, err := r.Resolve(t.Context(), storetest.State(t), strings.TrimPrefix(s.URL, "http://")+"/web", "")
	if err == nil || !strings.Contains(err.Error(), "no response within 50ms") {
		t.Errorf("got %v, want a no-response timeout error", err)
	}
}

func TestDeclaredVolumes(t *testing.T) {
	host := serve(t)
	image, err := mutate.Config(empty.Image, v1.Config{Volumes: map[string]struct{}{"data/": {}, "/a": {}}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, host+"/db:single", image)
	index := mutate.AppendManifests(empty.Index,
		mutate.IndexAddendum{Add: empty.Image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "windows"}}},
		mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux"}}})
	tag, err := name.NewTag(host + "/db:index")
	if err == nil {
		err = remote.WriteIndex(tag, index, remote.WithAuth(&authn.Basic{Username: "user", Password: "secret"}))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, ref := range []string{"/db:single", "/db:index"} {
		got, err := (&Resolver{HostsDir: t.TempDir()}).Resolve(t.Context(), storetest.State(t), host+ref, login(`{"username": "user", "password": "secret"}`))
		if err != nil || !slices.Equal(got.GetVolumes(), []string{"/a", "/data"}) {
			t.Errorf("%s declares %q, %v", ref, got.GetVolumes(), err)
		}
	}
}
