package localregistry

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/bcrypt"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// The login that the registries require.
const (
	User     = "tester"
	Password = "pa:ss word"
)

// Serve serves an empty registry that requires a login.
func Serve(t *testing.T, host *nodes.Client, addr string) {
	t.Helper()
	l, err := host.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u, p, ok := r.BasicAuth(); !ok || u != User || p != Password {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, r)
	})}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = s.Serve(l)
	}()
	t.Cleanup(func() {
		_ = s.Close()
		<-served
	})
}

// StartDistribution starts Docker's registry with a login, and returns its address.
func StartDistribution(t *testing.T, host *nodes.Client) string {
	t.Helper()
	dir, addr := t.TempDir(), host.Addr.String()+":5000"
	hash, err := bcrypt.GenerateFromPassword([]byte(Password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string]string{
		"htpasswd": User + ":" + string(hash),
		"config.yml": fmt.Sprintf("{version: 0.1, http: {addr: %q}, storage: {inmemory: {}}, auth: {htpasswd: {realm: test, path: %q}}}",
			addr, filepath.Join(dir, "htpasswd")),
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := host.Command(t.Context(), "docker-registry", "serve", filepath.Join(dir, "config.yml"))
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	nodes.Eventually(t, "the registry to respond", fleet.Converge, func() error {
		_, err := host.Get("http://" + addr + "/")
		return err
	})
	return addr
}

// Push pushes an image to the registry as ref.
func Push(t *testing.T, host *nodes.Client, image v1.Image, ref string) {
	t.Helper()
	tag, err := name.NewTag(ref, name.Insecure)
	if err != nil {
		t.Fatal(err)
	}
	transport := host.HTTP(true).Transport
	if err := remote.Write(tag, image, remote.WithContext(t.Context()), remote.WithTransport(transport),
		remote.WithAuth(&authn.Basic{Username: User, Password: Password})); err != nil {
		t.Fatal(err)
	}
}

// Packed returns the image of a definition, for [Push].
func Packed(t *testing.T, definition pack.Image) v1.Image {
	t.Helper()
	path, err := pack.Debian(t.Context(), pack.DefaultCache(), definition)
	if err != nil {
		t.Fatal(err)
	}
	image, err := tarball.ImageFromPath(path, nil)
	if err != nil {
		t.Fatal(err)
	}
	return image
}
