package registryhosts

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/credential"
)

func TestRegistryTokenIsSentOnlyToTheRegistry(t *testing.T) {
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "" {
			t.Errorf("the mirror received %q", got)
		}
		http.NotFound(w, r)
	}))
	defer mirror.Close()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer valid" {
			w.Header().Set("Www-Authenticate", `Bearer realm="http://`+r.Host+`/token"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
		w.Header().Set("Content-Length", "2")
		w.Header().Set("Docker-Content-Digest", digest.FromString("{}").String())
	}))
	defer registry.Close()
	host := registry.Listener.Addr().String()
	resolve := func(token, mirrors string) error {
		certs := t.TempDir()
		config := fmt.Appendf(nil, "server = %q\n%s", registry.URL, mirrors)
		if err := errors.Join(os.Mkdir(filepath.Join(certs, host), 0o700), os.WriteFile(filepath.Join(certs, host, "hosts.toml"), config, 0o600)); err != nil {
			t.Fatal(err)
		}
		_, _, err := new(Client).Open(t.Context(), certs, host, credential.Login{RegistryToken: token}).Resolve(t.Context(), host+"/app:1")
		return err
	}
	if err := resolve("valid", fmt.Sprintf("[host.%q]\n", mirror.URL)); err != nil {
		t.Errorf("with a valid token: %v", err)
	}
	if err := resolve("expired", ""); !errors.Is(err, docker.ErrInvalidAuthorization) {
		t.Errorf("with an expired token: %v", err)
	}
}
