package routeopt

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRedirectsForever(t *testing.T) {
	// Each route is "HOST PATH [TARGET]", in the order of precedence. The request is for a.test/old/old/x.
	for routes, want := range map[string]bool{
		"a.test / /admin/":                                      true,
		"a.test / /admin/*":                                     true,
		"a.test / https://A.test:443/admin":                     true,
		"a.test / https://b.test/*, b.test / https://a.test/*":  true,
		"a.test /old /new/*, a.test /new /old/*":                true,
		"* / /admin/":                                           true,
		"a.test /admin, a.test / /admin/":                       false,
		"a.test /old /*":                                        false,
		"a.test / https://b.test/*, b.test /":                   false,
		"a.test / https://a.test:8443/admin":                    false,
		"* / https://elsewhere.test/*":                          false,
		"a.test /old https://b.test, b.test / https://a.test/*": false,
	} {
		find := func(host, path string) *clusterpb.Route {
			for route := range strings.SplitSeq(routes, ", ") {
				if f := append(strings.Fields(route), ""); (f[0] == host || f[0] == "*") && strings.HasPrefix(path, f[1]) {
					return &clusterpb.Route{Host: f[0], Path: f[1], RedirectTo: f[2]}
				}
			}
			return nil
		}
		if got := RedirectsForever("a.test", "/old/old/x", find); got != want {
			t.Errorf("%s: got %t, want %t", routes, got, want)
		}
	}
}
