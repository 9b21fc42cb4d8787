package server

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/view"
)

func TestJanitorLogsOnlyUnexpectedErrors(t *testing.T) {
	for err, want := range map[error]bool{nil: false, pathNotFound(): false, errdefs.ErrConflict: false, errdefs.ErrUnavailable: false, io.EOF: true} {
		var output strings.Builder
		janitor{New(nil, slog.New(slog.NewTextHandler(&output, nil)))}.report(t.Context(), "write", view.Key{}, err)
		kubetest.Equal(t, fmt.Sprint(err), output.Len() > 0, want)
	}
}

func TestOnlyFinishedJobsExpire(t *testing.T) {
	for condition, want := range map[string]bool{
		"type: Complete, status: 'True'":  true,
		"type: Failed, status: 'True'":    true,
		"type: Failed, status: 'False'":   false,
		"type: Suspended, status: 'True'": false,
	} {
		job := kubetest.New[*batchv1.Job](t, "spec: {ttlSecondsAfterFinished: 0}", kubetest.Nest("status.conditions[0]", condition))
		kubetest.Equal(t, condition, isExpired(job), want)
	}
}

func TestMissingRouteIsRestoredOnceTheLeaderIsAvailable(t *testing.T) {
	const restricted = "metadata: {annotations: {muster.ingress.kubernetes.io/allow: 10.0.0.0/8}}, spec: {rules: [{host: a.test}]}"
	for name, tt := range map[string]struct {
		patch   string
		err     error
		written bool
	}{
		"unavailable":  {restricted, errdefs.ErrUnavailable, true},
		"rejected":     {restricted, errdefs.ErrInvalidArgument, false},
		"unrestricted": {"", nil, false},
	} {
		run(t, func(c apiClient) {
			const ingresses = "/apis/networking.k8s.io/v1/namespaces/default/ingresses"
			c.create(ingresses, kubetest.Manifest(c.t, kinds.Ingresses, tt.patch)) // the fake daemon stores no routes
			before := c.read(ingresses + "/web")
			c.change(func(d *fakeDaemon) { d.beforeWrite = func() error { return tt.err } })
			awaitJanitor()
			kubetest.Equal(c.t, name, !bytes.Equal(c.read(ingresses+"/web"), before), tt.written)
		})
	}
}
