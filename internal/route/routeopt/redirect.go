package routeopt

import (
	"cmp"
	"net/url"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxRedirects is the number of redirects after which browsers give up.
const maxRedirects = 20

// RedirectsForever reports whether the routes would redirect a request for a host and a path until the client gives up.
// find returns the route for a request, or nil.
func RedirectsForever(host, path string, find func(host, path string) *clusterpb.Route) bool {
	r := find(host, path)
	for range maxRedirects + 1 {
		target, keepsPath := RedirectTarget(r)
		u, err := url.Parse(target)
		if r.GetRedirectTo() == "" || err != nil || u.Port() != "" && u.Port() != "80" && u.Port() != "443" {
			return false
		}
		if keepsPath {
			u.Path += strings.TrimPrefix(path, strings.TrimRight(r.GetPath(), "/"))
		}
		previous := host
		host, path = cmp.Or(strings.ToLower(u.Hostname()), host), cmp.Or(u.Path, "/")
		// A wildcard also matches hosts whose DNS records point elsewhere.
		if r = find(host, path); host != previous && r.GetHost() != host {
			return false
		}
	}
	return true
}
