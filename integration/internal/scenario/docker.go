package scenario

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/muster/muster/integration/cluster"
)

// EngineClient returns a client of a node's Engine API.
func EngineClient(ctx context.Context, n *cluster.Node) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return cluster.DialDocker(ctx, n) },
	}}
}

// DockerBody sends a GET to a node's Engine API, expects 200, and returns the body.
func DockerBody(ctx context.Context, t *testing.T, n *cluster.Node, path string) io.Reader {
	t.Helper()
	r, err := EngineClient(ctx, n).Get("http://docker" + path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Body.Close() })
	if r.StatusCode != http.StatusOK {
		t.Fatalf("GET %s on %s: %s", path, n.Name, r.Status)
	}
	return r.Body
}

// DockerGet is like DockerBody, but returns a function that decodes the next JSON value.
func DockerGet(ctx context.Context, t *testing.T, n *cluster.Node, path string) (next func(into any)) {
	t.Helper()
	decoder := json.NewDecoder(DockerBody(ctx, t, n, path))
	return func(into any) {
		t.Helper()
		if err := decoder.Decode(into); err != nil {
			t.Fatalf("GET %s on %s: %v", path, n.Name, err)
		}
	}
}

// DockerSend sends a request with a JSON body, which may be empty, to a node's Engine API. It returns the response's
// status and body.
func DockerSend(ctx context.Context, n *cluster.Node, method, path, body string) (status int, response string, _ error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Content-Type", "application/json")
	r, err := EngineClient(ctx, n).Do(request)
	if err != nil {
		return 0, "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	return r.StatusCode, string(text), err
}
