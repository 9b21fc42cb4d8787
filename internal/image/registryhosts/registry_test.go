package registryhosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/credential"
)

const (
	app  = "origin.test/app:1"
	data = "{}"
)

var layer = ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: digest.FromString(data), Size: int64(len(data))}

// network serves origin.test and its mirror in memory. A host without a handler drops all packets.
func network(t *testing.T, mirror, origin http.HandlerFunc) (open func() *Registry) {
	t.Helper()
	client, certs := newClient(t, mirror, origin)
	return func() *Registry { return client.Open(t.Context(), certs, "origin.test", credential.Login{}) }
}

func newClient(t *testing.T, mirror, origin http.HandlerFunc) (_ *Client, certsDir string) {
	t.Helper()
	// Loopback addresses bypass any proxy in the environment.
	ports := make(map[string]*bufconn.Listener)
	for addr, handler := range map[string]http.HandlerFunc{"127.0.0.2:80": mirror, "127.0.0.1:80": origin} {
		if handler != nil {
			port, server := bufconn.Listen(1<<16), &http.Server{Handler: handler, ReadHeaderTimeout: time.Hour}
			// bufconn applies a past deadline asynchronously, which could cancel the next request on a connection.
			server.SetKeepAlivesEnabled(false)
			ports[addr] = port
			go server.Serve(port) //nolint:errcheck // Serve returns an error after Close
			t.Cleanup(func() { _ = server.Close() })
		}
	}
	certs := t.TempDir()
	config := "server = 'http://127.0.0.1'\n[host.'http://127.0.0.2']\ncapabilities = ['pull', 'resolve']\n"
	if err := errors.Join(os.Mkdir(filepath.Join(certs, "origin.test"), 0o700), os.WriteFile(filepath.Join(certs, "origin.test", "hosts.toml"), []byte(config), 0o600)); err != nil {
		t.Fatal(err)
	}
	client := &Client{dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
		if port := ports[addr]; port != nil {
			return port.DialContext(ctx)
		}
		<-ctx.Done()
		return nil, os.ErrDeadlineExceeded
	}}
	return client, certs
}

func serve(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
	w.Header().Set("Docker-Content-Digest", layer.Digest.String())
	_, _ = io.WriteString(w, data)
}

func after(delay time.Duration, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if wait.Sleep(r.Context(), delay) {
			next(w, r)
		}
	}
}

func reject(status int, retryAfter string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		w.Header().Set("Www-Authenticate", `Basic realm="test"`)
		w.WriteHeader(status)
	}
}

// once passes the first request to first, and the others to next.
func once(first, next http.HandlerFunc) http.HandlerFunc {
	var used atomic.Bool
	return func(w http.ResponseWriter, r *http.Request) {
		if used.Swap(true) {
			next(w, r)
		} else {
			first(w, r)
		}
	}
}

// expect checks the duration of an operation and part of its error message.
func expect(t *testing.T, r *Registry, operation func(context.Context, *Registry) error, took time.Duration, want string) {
	t.Helper()
	start, got := time.Now(), ""
	if err := operation(t.Context(), r); err != nil {
		got = r.Refusal(err).Error()
	}
	if time.Since(start) != took || !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("got %q after %s, want %q after %s", got, time.Since(start), want, took)
	}
}

func resolve(ctx context.Context, r *Registry) error {
	_, _, err := r.Resolve(ctx, app)
	return err
}

func fetch(ctx context.Context, r *Registry) error { return fetchFrom(ctx, r) }

func fetchFrom(ctx context.Context, r remotes.Resolver) error {
	fetcher, err := r.Fetcher(ctx, app)
	if err != nil {
		return err
	}
	body, err := fetcher.Fetch(ctx, layer)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.ReadAll(body)
	return err
}

func push(ctx context.Context, r *Registry) error {
	pusher, err := r.Pusher(ctx, app)
	if err != nil {
		return err
	}
	w, err := pusher.Push(ctx, layer)
	if err != nil {
		return err
	}
	defer w.Close()
	return content.Copy(ctx, w, strings.NewReader(data), layer.Size, layer.Digest)
}

// uploads returns a handler that reads an uploaded layer and then passes the request to the commit handler.
func uploads(commit http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case r.Method == http.MethodPost:
			w.Header().Set("Location", "/v2/app/blobs/uploads/1")
			w.WriteHeader(http.StatusAccepted)
		case r.Method == http.MethodPut && string(body) == data:
			commit(w, r)
		default:
			http.NotFound(w, r)
		}
	}
}

func TestTimeoutsAndRateLimits(t *testing.T) {
	const s = time.Second
	silent, missing := after(time.Hour, serve), http.NotFound
	for name, tt := range map[string]struct {
		mirror, origin http.HandlerFunc
		operation      func(context.Context, *Registry) error
		took           time.Duration
		want           string
	}{
		"dead mirror":                         {nil, serve, resolve, 5 * s, ""},
		"dead mirror, layer":                  {nil, serve, fetch, 5 * s, ""},
		"silent mirror":                       {silent, serve, resolve, 30 * s, ""},
		"throttling mirror":                   {reject(429, "5"), serve, resolve, 0, ""},
		"dead mirror, login required":         {nil, reject(401, ""), resolve, 5 * s, "requires a login"},
		"failing mirror, no such image":       {reject(502, ""), missing, resolve, 0, "does not have it"},
		"failing mirror, registry is blocked": {reject(502, ""), nil, resolve, 10 * s, "502 Bad Gateway"},
		"all dead":                            {nil, nil, resolve, 15 * s, "cannot be reached: 127.0.0.2: i/o timeout"},
		"all silent":                          {silent, silent, resolve, 60 * s, "no response within 30s"},
		"slow registry":                       {missing, after(25*s, serve), resolve, 25 * s, ""},
		"cache that scans the layer":          {after(240*s, serve), nil, fetch, 240 * s, ""},
		"registry that verifies the layer":    {nil, uploads(after(240*s, serve)), push, 240 * s, ""},
		"short Retry-After":                   {missing, once(reject(429, "7"), serve), resolve, 7 * s, ""},
		"short Retry-After, upload":           {nil, uploads(once(reject(429, "7"), serve)), push, 7 * s, ""},
		"long Retry-After":                    {missing, reject(429, "3600"), resolve, 0, "rate limit (429 Too Many Requests); try again in 1h0m0s"},
		"long Retry-After, upload":            {nil, uploads(reject(429, "3600")), push, 0, "try again in 1h0m0s"},
		"quota is used up":                    {missing, reject(429, ""), fetch, 3 * s / 2, "rate limit (429 Too Many Requests); try again later"},
		"maintenance":                         {missing, reject(503, "60"), resolve, 0, "503 Service Unavailable; try again in 1m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { expect(t, network(t, tt.mirror, tt.origin)(), tt.operation, tt.took, tt.want) })
		})
	}
}

func TestUnresponsiveMirrorIsTriedLast(t *testing.T) {
	for cost, mirror := range map[time.Duration]http.HandlerFunc{mirrorConnectTimeout: nil, ResponseTimeout: after(time.Hour, serve)} {
		t.Run(fmt.Sprint(cost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open := network(t, mirror, serve)
				expect(t, open(), resolve, cost, "")
				expect(t, open(), resolve, 0, "")
				expect(t, open(), fetch, 0, "")
				time.Sleep(demotionPeriod)
				expect(t, open(), resolve, cost, "")
			})
		})
	}
	synctest.Test(t, func(t *testing.T) { // a mirror that recovers is still used if the registry is unreachable
		open := network(t, once(after(time.Hour, serve), serve), nil)
		expect(t, open(), resolve, ResponseTimeout+connectTimeout, "no response within 30s")
		expect(t, open(), resolve, connectTimeout, "")
	})
}
