package images

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/image"
)

// failingNode fails every call with err. A stream fails on its first receive.
type failingNode struct {
	grpc.ClientStream

	err error
}

func (n failingNode) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return n.err
}

func (n failingNode) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return n, nil
}

func (failingNode) SendMsg(any) error   { return nil }
func (failingNode) CloseSend() error    { return nil }
func (n failingNode) RecvMsg(any) error { return n.err }

// checkFailure posts to a node that fails with err, and checks the response's status and the start of its body.
func checkFailure(t *testing.T, path string, err error, status int, prefix string) {
	t.Helper()
	w := httptest.NewRecorder()
	handler := rest.Handler{Routes: Routes(failingNode{err: err}), Log: slog.New(slog.DiscardHandler)}
	handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, http.NoBody))
	if w.Code != status || !strings.HasPrefix(w.Body.String(), prefix) {
		t.Errorf("%v: got %d %s, want %d %s", err, w.Code, w.Body, status, prefix)
	}
}

func TestPullOfMissingImageUsesDockerMessages(t *testing.T) {
	const path = "/images/create?fromImage=app&tag=1"
	rejectedPull := func(r *image.Refusal) error {
		r.Registry = "docker.io"
		return call.WithSubject(r, call.ReasonImageUnresolved, "app:1")
	}
	checkFailure(t, path, rejectedPull(&image.Refusal{Err: errdefs.ErrNotFound}),
		http.StatusNotFound, `{"message":"No such image: app:1: registry docker.io does not have it;`)
	checkFailure(t, path, rejectedPull(&image.Refusal{Err: errors.New("denied"), Unauthorized: true}),
		http.StatusNotFound, `{"message":"pull access denied for app:1, repository does not exist or may require 'docker login': registry docker.io`)
	checkFailure(t, path, errdefs.ErrPermissionDenied.WithMessage("viewers cannot pull"), http.StatusForbidden, `{"message":"viewers cannot pull"`)
}

func TestLoadReportsInvalidArchiveInStream(t *testing.T) {
	const path = "/images/load"
	checkFailure(t, path, errdefs.ErrInvalidArgument.WithMessage("truncated"), http.StatusOK, `{"error":"truncated","errorDetail":{"message":"truncated"}}`)
	checkFailure(t, path, errdefs.ErrPermissionDenied.WithMessage("viewers cannot load"), http.StatusForbidden, `{"message":"viewers cannot load"`)
}
