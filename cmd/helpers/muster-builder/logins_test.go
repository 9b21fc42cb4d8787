package main

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/testutil"
	"github.com/moby/buildkit/util/resolver"
	"github.com/opencontainers/go-digest"
)

// The builds in this test share BuildKit's cache of logins, like the builds of one builder process.
func TestRegistryTokenReachesTheRegistry(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch token := r.Header.Get("Authorization"); {
		case r.URL.Path == "/token":
			_, _ = w.Write([]byte(`{"token": "anonymous"}`))
		case token == "":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		default: // derive the digest from the token, so that the test can check which token was sent
			w.Header().Set("Docker-Content-Digest", digest.FromString(token).String())
			w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
			w.Header().Set("Content-Length", "2")
		}
	}))
	defer server.Close()
	host, pool := server.Listener.Addr().String(), resolver.NewPool()
	hosts := docker.ConfigureDefaultRegistries(docker.WithPlainHTTP(docker.MatchAllHosts), docker.WithClient(server.Client()))
	sessions, err := session.NewManager()
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{"", "one", "two", "one", ""} {
		s, err := session.NewSession(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		config := fmt.Sprintf(`{%q: {"registrytoken": %q}}`, host, token)
		s.Allow(parseLogins(http.Header{"X-Registry-Config": {base64.URLEncoding.EncodeToString([]byte(config))}}))
		go func() { _ = s.Run(t.Context(), session.Dialer(testutil.TestStream(sessions.HandleConn))) }()
		_, got, err := pool.GetResolver(hosts, host+"/app:1", resolver.ScopeType{}, sessions, session.NewGroup(s.ID())).Resolve(t.Context(), host+"/app:1")
		if err != nil || got.Digest != digest.FromString("Bearer "+cmp.Or(token, "anonymous")) {
			t.Errorf("with the token %q, the registry received another: %v", token, err)
		}
	}
}
