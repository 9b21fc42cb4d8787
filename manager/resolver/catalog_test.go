package resolver

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestTagsAndSearch(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RequestURI() {
		case "/v2/app/tags/list":
			w.Header().Set("Link", `</v2/app/tags/list?last=1>; rel="next"`)
			fmt.Fprint(w, `{"tags":["1"]}`)
		case "/v2/app/tags/list?last=1":
			fmt.Fprint(w, `{"tags":["2","5000/other"]}`)
		case "/v1/search?n=1&q=app":
			fmt.Fprint(w, `{"results":[{"name":"app","star_count":3},{"name":"app2"}]}`)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	ctx, host, r := t.Context(), server.Listener.Addr().String(), &Resolver{HostsDir: t.TempDir()}
	if tags, err := r.Tags(ctx, host+"/app", ""); err != nil || !slices.Equal(tags, []string{"1", "2"}) {
		t.Errorf("Tags = %v, %v", tags, err)
	}
	if _, err := r.Tags(ctx, host+"/other", ""); !errdefs.IsNotFound(err) {
		t.Errorf("a missing repository: %v", err)
	}
	if found, err := r.Search(ctx, &controlpb.SearchRegistryRequest{Term: host + "/app", Limit: 1}); err != nil || len(found) != 1 || found[0].GetStars() != 3 {
		t.Errorf("Search = %v, %v", found, err)
	}
	if _, err := r.Search(ctx, &controlpb.SearchRegistryRequest{Term: host + "/app", Limit: 101}); !errdefs.IsInvalidArgument(err) {
		t.Errorf("a limit of 101: %v", err)
	}
}
