package restic

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/needs"
)

func TestDeniedCheckIsNotDamage(t *testing.T) {
	f := withScript(t, `echo '{"message_type":"error","message":"Load(<data/1>): Access Denied."}' >&2
		echo '{"message_type":"exit_error","message":"Fatal: repository contains errors"}' >&2; exit 1`)
	err := f.Check(t.Context(), f.repo, 10)
	if f.fails(err, "needs the permission s3:GetObject"); errdefs.IsDataLoss(err) || strings.Contains(err.Error(), "contains errors") {
		t.Errorf("%v counts as damage", err)
	}
}

func TestFailedRequestsAreNotDamage(t *testing.T) {
	needs.Long(t)
	f := withRestic(t)
	var requests atomic.Int64
	var denied atomic.Value
	denied.Store("none")
	f.useMinIO(func(w http.ResponseWriter, r *http.Request) bool {
		switch kind, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/acme/prod/cluster/db/"), "/"); {
		case denied.Load() == r.Method+" "+kind:
			w.WriteHeader(http.StatusForbidden)
		case requests.Add(1)%3 == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			return false
		}
		return true
	})
	b := f.mustBackup()
	f.must(f.Check(t.Context(), f.repo, 100))
	_, err := f.restore(b)
	f.must(err)
	for request, want := range map[string]string{"GET data": "s3:GetObject", "GET index": "s3:GetObject", "GET keys": "s3:GetObject", "PUT locks": "s3:PutObject"} {
		denied.Store(request)
		err := f.Check(t.Context(), f.repo, 100)
		if f.fails(err, "needs the permission "+want); errdefs.IsDataLoss(err) {
			t.Errorf("a denied %s counts as damage", request)
		}
	}
}
