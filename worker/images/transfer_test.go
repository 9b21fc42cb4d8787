package images_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/images"
)

// serveLayers starts a registry with a new image. The registry serves each layer request by calling send with the
// requested bytes.
func serveLayers(t *testing.T, layers int64, send func(w http.ResponseWriter, r *http.Request, rest []byte)) (image string) {
	t.Helper()
	img, err := random.Image(1<<20+1<<18, layers) // containerd writes 1 MiB at a time
	if err != nil {
		t.Fatal(err)
	}
	file, _ := img.ConfigFile()
	file.OS, file.Architecture = "linux", "amd64"
	if img, err = mutate.ConfigFile(img, file); err != nil {
		t.Fatal(err)
	}
	// Compress the layers in advance. Compressing a layer during a request could take longer than a test's stall
	// timeout.
	compressed := make(map[v1.Hash][]byte)
	for _, layer := range must(img.Layers()) {
		compressed[must(layer.Digest())] = must(io.ReadAll(must(layer.Compressed())))
	}
	plain := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, blob, _ := strings.Cut(r.URL.Path, "/blobs/")
		hash, _ := v1.NewHash(blob)
		data, isLayer := compressed[hash]
		if r.Method != http.MethodGet || !isLayer {
			plain.ServeHTTP(w, r)
			return
		}
		var offset int
		_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &offset)
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", offset, len(data)-1, len(data)))
		w.Header().Set("Content-Length", fmt.Sprint(len(data)-offset))
		send(w, r, data[offset:])
	}))
	t.Cleanup(server.Close)
	image = server.Listener.Addr().String() + "/web:1"
	tag, err := name.NewTag(image)
	if err == nil {
		err = remote.Write(tag, img)
	}
	if err != nil {
		t.Fatal(err)
	}
	return image
}

func TestPullOverABadLink(t *testing.T) {
	s := store(t, nil)
	t.Run("three layers at a time", func(t *testing.T) {
		var mu sync.Mutex
		var active, most int
		count := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			active += n
			most = max(most, active)
		}
		image := serveLayers(t, 6, func(w http.ResponseWriter, _ *http.Request, rest []byte) {
			count(1)
			time.Sleep(200 * time.Millisecond)
			count(-1)
			_, _ = w.Write(rest)
		})
		_, err := s.Pull(t.Context(), image, "", quiet)
		mu.Lock()
		defer mu.Unlock()
		if err != nil || most > 3 {
			t.Errorf("Pull = %v, with %d concurrent layers", err, most)
		}
	})
	t.Run("stalled layer resumes", func(t *testing.T) {
		s := store(t, func(c *images.Config) { c.RegistryStall = 5 * time.Second })
		const sent = 1<<20 + 1<<17
		image := serveLayers(t, 1, func(w http.ResponseWriter, r *http.Request, rest []byte) {
			_, _ = w.Write(rest[:min(sent, len(rest))])
			_ = http.NewResponseController(w).Flush()
			if len(rest) > sent { // stall, so that only a resumed download completes
				<-r.Context().Done()
			}
		})
		var last images.Progress
		if _, err := s.Ensure(t.Context(), image, images.Source{}, "", func(p images.Progress) { last = p }); err != nil || last.Layer.Done != last.Layer.Total {
			t.Errorf("Ensure = %v, with the progress %+v", err, last)
		}
	})
	t.Run("rate limit", func(t *testing.T) {
		var requests atomic.Int32
		image := serveLayers(t, 1, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			requests.Add(1)
			w.Header().Set("Retry-After", "60")
			w.WriteHeader(http.StatusTooManyRequests)
		})
		if _, err := s.Pull(t.Context(), image, "", quiet); !strings.Contains(fmt.Sprint(err), "try again in 1m0s") || requests.Load() != 1 {
			t.Errorf("Pull = %v after %d requests", err, requests.Load())
		}
	})
}

// startDistribution starts Docker's registry, and returns a proxy for it.
func startDistribution(t *testing.T) http.Handler {
	t.Helper()
	needs.Programs(t, "docker-registry")
	dir := t.TempDir()
	socket, config := filepath.Join(dir, "sock"), filepath.Join(dir, "config.yml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "{version: 0.1, http: {net: unix, addr: %q}, storage: {inmemory: {}}}", socket), 0o600); err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), "docker-registry", "serve", config)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return wait.Retry(ctx, wait.Exact(10*time.Millisecond, 100*time.Millisecond), time.Minute, func() (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		})
	}
	return &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: dial},
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", r.In.Host },
	}
}

// TestThrottledRegistry pushes to and pulls from a real registry behind a rate limiter. The limiter rejects each
// transfer for the first 400 ms, without reading the request body.
func TestThrottledRegistry(t *testing.T) {
	distribution := startDistribution(t)
	var rejected sync.Map
	limiter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		until, _ := rejected.LoadOrStore(r.Method+r.RequestURI, time.Now().Add(400*time.Millisecond))
		if r.Method != http.MethodHead && strings.Contains(r.RequestURI, "sha256") && time.Now().Before(until.(time.Time)) {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		distribution.ServeHTTP(w, r)
	}))
	defer limiter.Close()
	ctx, s := t.Context(), store(t, nil)
	image := limiter.Listener.Addr().String() + "/web:1"
	loaded := must(s.Load(ctx, bytes.NewReader(archive(t, image, sample(t))), quiet))
	if _, err := images.Push(ctx, s, &controlpb.PushImageRequest{Image: image}, quiet); err != nil {
		t.Fatal(err)
	}
	must(s.Remove(ctx, image, false, noUsers))
	if pulled, err := s.Pull(ctx, image, "", quiet); err != nil || pulled.GetDigest() != loaded[0].GetDigest() {
		t.Errorf("Pull = %v, %v; want %v", pulled, err, loaded)
	}
}
