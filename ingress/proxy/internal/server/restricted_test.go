package server

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

const insider, outsider = "192.0.2.1:1", "198.51.100.1:1"

// isForwarded reports whether the proxy would forward a request for a host with open and restricted paths.
func isForwarded(r *http.Request, client string) bool {
	h, allow := newHandler(nil, nil), []string{"192.0.2.0/24"}
	h.apply(&Update{}, []*dispatchpb.MeshHost{hostOf("*", routeTo(&clusterpb.Route{})), hostOf("example.com",
		routeTo(&clusterpb.Route{Path: "/admin/public"}),
		routeTo(&clusterpb.Route{Path: "/api/Private", Allow: allow}),
		routeTo(&clusterpb.Route{Path: "/setup.php", Exact: true, Allow: allow}),
		routeTo(&clusterpb.Route{Path: "/metrics", Exact: true, Allow: allow}),
		routeTo(&clusterpb.Route{Path: "/status/", Exact: true, Allow: allow}),
		routeTo(&clusterpb.Route{Path: "/admin", Allow: allow}),
		routeTo(&clusterpb.Route{Path: "/v1", StripPath: true}))})
	w := httptest.NewRecorder()
	r.RemoteAddr = client
	h.ServeHTTP(w, r)
	return w.Code == http.StatusServiceUnavailable // the routes have no tasks
}

func TestRestrictedPathInEverySpelling(t *testing.T) {
	t.Parallel()
	for open, targets := range map[bool]string{
		false: `/Admin/users /ADMIN /%41dmin /%2561dmin/%25zz /adm%C4%B1n //Admin /x/../Admin /Admin/../x /Admin;a/users /admin./users
			/admin%20/users /admin%00 /admin%3Fa /admin::$INDEX_ALLOCATION/a /admin%252Fusers /admin.json /admin/Public /v1/admin
			/admin/public/%252e%252e/users /api/private /api;a%2Fb/private /a%252Fb/../Admin
			/metrics/ /Metrics /metrics// /metrics/;a /metrics%09 /metrics%A0 /metrics%23/a /status /setup.php/a`,
		true: `/ /Shop /administrator /admin-help /blog/admin /blog/admin;jsessionid=1 /admin.d/a /admin/public /admin/public/A;b/c
			/api /API/public /metrics/help /a/../b /v1/shop /100%25`,
	} {
		for target := range strings.FieldsSeq(targets) {
			r := httptest.NewRequest(http.MethodGet, target, nil)
			if in, out := isForwarded(r, insider), isForwarded(r, outsider); !in || out != open {
				t.Errorf("%s: forwarded for a listed client: %t, for another client: %t", target, in, out)
			}
		}
	}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("X-Original-URL", "/admin?a")
	if isForwarded(r, outsider) {
		t.Error("a header selects a restricted path")
	}
}

// FuzzRestrictedPath compares the proxy with a server that decodes twice, ignores case and resolves dot segments.
func FuzzRestrictedPath(f *testing.F) {
	for _, seed := range []string{"a/../METRICS/", "%2e/Metrics", "admin/public/%2e%2e/%2e%2e/metrics", "%"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, p string) {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.URL.Path += p
		decoded, _ := url.PathUnescape(r.URL.Path)
		if isForwarded(r, outsider) && strings.EqualFold(path.Clean(decoded), "/metrics") {
			t.Errorf("%q is forwarded", r.URL.Path)
		}
	})
}
