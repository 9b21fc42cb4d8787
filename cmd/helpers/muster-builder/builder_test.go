package main

import (
	"archive/tar"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	contentapi "github.com/containerd/containerd/api/services/content/v1"
	"github.com/containerd/containerd/v2/plugins/content/local"
	controlapi "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/executor"
	"github.com/moby/buildkit/session/auth"
	"github.com/opencontainers/go-digest"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/integration/needs"
)

func parseQuery(t *testing.T, query string) (*options, error) {
	t.Helper()
	values, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	return parseOptions(values, netip.MustParseAddr("172.17.0.1"))
}

func TestOptions(t *testing.T) {
	for query, want := range map[string][2]string{
		"":                                     {"image-resolve-mode", "local"},
		"pull=1":                               {"image-resolve-mode", "pull"},
		"memory=0":                             {"memory", ""},
		"shmsize=1024":                         {"shm-size", "1024"},
		`buildargs={"A":"b","C":null}`:         {"build-arg:A", "b"},
		`ulimits=[{"Name":"nofile","Hard":2}]`: {"ulimit", "nofile=0:2"},
		"networkmode=none":                     {"force-network-mode", "none"},
		"extrahosts=a:host-gateway&extrahosts=b:::1&extrahosts=c=[::2]": {"add-hosts", "a=172.17.0.1,b=::1,c=::2"},
	} {
		if o, err := parseQuery(t, query); err != nil {
			t.Errorf("%s: %v", query, err)
		} else if got := o.solve.FrontendAttrs[want[0]]; got != want[1] {
			t.Errorf("%s: %s is %q, want %q", query, want[0], got, want[1])
		}
	}
	for _, query := range []string{
		"version=3", "squash=1", "isolation=hyperv", "platform=foobar", "memory=x", "labels=[", "extrahosts=a", "t=UPPER",
		"t=a@" + digest.FromString("").String(), "version=2&networkmode=mine", "networkmode=container:a",
	} {
		if _, err := parseQuery(t, query); err == nil {
			t.Errorf("%s was accepted", query)
		}
	}
}

func TestNetworkTravelsAsAHost(t *testing.T) {
	host, _, _ := strings.Cut(networkHost("My_Net"), "=")
	name, others := cutNetwork([]executor.HostIP{{Host: "cafe", IP: net.IPv6loopback}, {Host: host}})
	if name != "My_Net" || len(others) != 1 || others[0].Host != "cafe" {
		t.Errorf("network %q, hosts %v", name, others)
	}
}

func TestBuiltInSyntax(t *testing.T) {
	for source, want := range map[string]bool{
		"docker/dockerfile": true, "docker/dockerfile:1": true, "docker.io/docker/dockerfile:1.7": true, "docker/dockerfile:1.4.3": true,
		"docker/dockerfile:1.999": false, "docker/dockerfile:1-labs": false, "docker/dockerfile:1.7.0-labs": false, "docker/dockerfile:2": false,
		"example.com/dockerfile:1": false, "docker/dockerfile:1@" + digest.FromString("").String(): false,
	} {
		if isBuiltInSyntax(source) != want {
			t.Errorf("%s: want %t", source, want)
		}
	}
}

func TestClassicOutput(t *testing.T) {
	steps, err := parseSteps([]byte("ARG V\nFROM busybox AS a\nENV A=b\nRUN make\nFROM scratch AS b\nCOPY --from=a /x /\nCMD x\nFROM a\n"), "b")
	o, errOptions := parseQuery(t, "t=web")
	if err := errors.Join(err, errOptions); err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	out := newOutput(w, o, steps)
	for _, name := range []string{"[internal] load .dockerignore", "[a 1/2] FROM docker.io/library/busybox", "[a 2/2] RUN make", "[a 2/2] RUN make", "[b 1/1] COPY --from=a /x /"} {
		out.status(&controlapi.StatusResponse{Vertexes: []*controlapi.Vertex{{Digest: name, Name: name, Started: timestamppb.Now(), Cached: name[1] == 'a'}}})
	}
	out.finish("sha256:0123456789abcdef", nil)
	var got strings.Builder
	for lines := json.NewDecoder(w.Body); lines.More(); {
		var m message
		if err := lines.Decode(&m); err != nil {
			t.Fatal(err)
		}
		got.WriteString(m.Stream)
	}
	const want = `Step 1/7 : ARG V
Step 2/7 : FROM busybox AS a
Step 3/7 : ENV A=b
Step 4/7 : RUN make
 ---> Using cache
Step 5/7 : FROM scratch AS b
Step 6/7 : COPY --from=a /x /
Step 7/7 : CMD x
 ---> 0123456789ab
Successfully built 0123456789ab
Successfully tagged web:latest
`
	if got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &got, want)
	}
}

func TestExtractStaysInItsDirectory(t *testing.T) {
	needs.Root(t, "chroot")
	outside := t.TempDir()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: outside}), w.WriteHeader(&tar.Header{Name: "link/file"}), w.Close()); err != nil {
		t.Fatal(err)
	}
	_ = extract(&archive, t.TempDir())
	if _, err := os.Stat(filepath.Join(outside, "file")); err == nil {
		t.Error("the archive wrote outside the context")
	}
	if err := extract(strings.NewReader("FROM busybox"), t.TempDir()); err == nil || !strings.Contains(err.Error(), "not a complete tar archive") {
		t.Errorf("error %v", err)
	}
}

func TestLoginsGoOnlyToTheirRegistry(t *testing.T) {
	l := parseLogins(http.Header{"X-Registry-Config": {base64.URLEncoding.EncodeToString([]byte(
		`{"https://index.docker.io/v1/": {"username": "a", "password": "hub"}, "r.example:5000": {"identitytoken": "token"}}`))}})
	for host, want := range map[string]string{"registry-1.docker.io": "hub", "r.example:5000": "token", "r.example": ""} {
		if got, err := l.Credentials(t.Context(), &auth.CredentialsRequest{Host: host}); err != nil || got.GetSecret() != want {
			t.Errorf("%s: %v, %v; want %q", host, got, err, want)
		}
	}
}

func TestRestrictedAPI(t *testing.T) {
	history, err := local.NewStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for method, request := range map[string]any{
		contentService + "List": &contentapi.ListContentRequest{},
		contentService + "Read": &contentapi.ReadContentRequest{Digest: digest.FromString("a layer").String()},
	} {
		if checkRequest(t.Context(), history, method, request) == nil {
			t.Errorf("%s was allowed", method)
		}
	}
	if err := checkRequest(t.Context(), history, "/moby.buildkit.v1.Control/Solve", &controlapi.SolveRequest{}); err != nil {
		t.Error(err)
	}
}

func TestFullDiskIsExplainedOnce(t *testing.T) {
	if err := explain(explain(syscall.ENOSPC)); strings.Count(err.Error(), diskFull) != 1 {
		t.Errorf("error %v", err)
	}
}
