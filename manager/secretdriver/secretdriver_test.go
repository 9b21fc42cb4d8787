package secretdriver

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestConcurrentCallsAreLimitedPerNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := In(t.TempDir())
		get := func(node string, want func(error) bool) {
			if _, err := d.Get(t.Context(), &clusterpb.FileSpec{Driver: "absent"}, nil, &clusterpb.Task{NodeId: node}); !want(err) {
				t.Errorf("for node %s: %v", node, err)
			}
		}
		var waiting sync.WaitGroup
		for range maxCallsOfNode {
			waiting.Go(func() { get("greedy", errdefs.IsFailedPrecondition) })
		}
		synctest.Wait()
		get("greedy", errdefs.IsUnavailable)
		get("other", errdefs.IsFailedPrecondition)
		waiting.Wait()
	})
}

// The tests with a real plugin are in integration/nightly/access.
func TestPluginResponses(t *testing.T) {
	const unusable = "its response is not JSON with a Value of 1 byte to 500 KiB"
	for _, tt := range []struct {
		status     int
		body, want string
	}{
		{200, `{"Value":"c2VzYW1l","DoNotReuse":true}`, "sesame"},
		{200, `{"Value":"c2VzYW1l","Err":"sealed"}`, "sealed"},
		{500, `{"Err":"sealed"}`, "sealed"},
		{404, "sesame", "it returned status 404"},
		{200, "sesame", unusable},
		{200, `{}`, unusable},
		{200, `{"Value":"` + strings.Repeat("A", 700<<10) + `"}`, unusable},
	} {
		got, err := read(&http.Response{StatusCode: tt.status, Body: io.NopCloser(strings.NewReader(tt.body))})
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != tt.want {
			t.Errorf("%d %.40s: %.80q, want %q", tt.status, tt.body, got, tt.want)
		}
	}
}
