package docker

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
)

// denyingConn denies every call, and records the last call's intent as a server would read it.
type denyingConn struct {
	grpc.ClientConnInterface

	intent string
}

func (c *denyingConn) Invoke(ctx context.Context, method string, _, _ any, _ ...grpc.CallOption) error {
	sent, _ := metadata.FromOutgoingContext(ctx)
	rule, _ := call.Lookup(method)
	c.intent, _ = call.Intent(metadata.NewIncomingContext(ctx, sent), rule)
	return errdefs.ErrPermissionDenied
}

// Without an intent, a denied lookup names the wrong role, and the audit log does not show the attempted action.
func TestLookupsNameTheAttemptedAction(t *testing.T) {
	for request, want := range map[string]string{
		"POST /containers/web/exec":            "OpenSession",
		"POST /containers/web/attach":          "OpenSession",
		"GET /containers/web/archive?path=/":   "ReadArchive",
		"PUT /containers/web/archive?path=/":   "WriteArchive",
		"POST /containers/web/kill":            "KillContainer",
		"POST /containers/web/pause":           "PauseTask",
		"POST /containers/web/restart":         "RestartTask",
		"GET /containers/web/json":             "GetContainer",
		"POST /services/web/update?version=1":  "UpdateService",
		"POST /secrets/token/update?version=1": "UpdateFile",
	} {
		conn := new(denyingConn)
		method, target, _ := strings.Cut(request, " ")
		r := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader("{}"))
		r.Header.Set("Content-Type", "application/json")
		response := httptest.NewRecorder()
		rest.Handler{Routes: Routes(conn), Log: slog.New(slog.DiscardHandler)}.ServeHTTP(response, r)
		if path.Base(conn.intent) != want {
			t.Errorf("%s: the intent is %q, want %s (response: %s)", request, conn.intent, want, response.Body)
		}
	}
}
