package compose

import (
	"strings"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// readRoutes reads a service's routes. Each is a value of --route, or a mapping with the same keys. Secrets are
// referenced by their keys.
func readRoutes(p *project, service value) (routes []*clusterpb.Route) {
	for _, item := range service.Get(extension, "routes").Items() {
		r := readRoute(item)
		if r == nil {
			continue
		}
		if key := r.GetSecret(); key != "" {
			r.Secret = p.objectName(p.declaration("secrets", key, item))
		}
		routes = append(routes, r)
	}
	return routes
}

// readRoute returns nil after it has recorded an error.
func readRoute(item value) *clusterpb.Route {
	if !item.IsMapping() {
		return parse(item, flags.Route, item.Text())
	}
	r, ok := flags.NewRoute(), true
	for _, v := range item.Get("allow").Items() {
		ok = check(v, flags.SetRouteKey(r, "allow", v.Text())) && ok
	}
	for _, key := range []string{"host", "path", "exact", "port", "tls", "redirect", "sticky", "protocol", "strip_path"} {
		if v := item.Get(key); v.Text() != "" {
			ok = check(v, flags.SetRouteKey(r, strings.ReplaceAll(key, "_", "-"), v.Text())) && ok
		}
	}
	if ok && r.GetHost() == "" {
		item.Errorf("has no host: add one, such as shop.example.org")
	}
	if !ok || r.GetHost() == "" {
		return nil
	}
	return r
}

func exportRoute(e *exporter, r *clusterpb.Route) mapping {
	source := spec.RouteSource(r)
	if name := r.GetSecret(); name != "" {
		source = spec.RouteSource(&clusterpb.Route{Tls: r.GetTls(), Secret: e.refer("secrets", name)})
	}
	return mapping{
		"host": r.GetHost(), "path": r.GetPath(), "exact": r.GetExact(), "port": r.GetPort(), "tls": valueIf(source != "auto", source),
		"redirect": valueIf(r.GetNoRedirect(), false), "sticky": r.GetSticky(), "allow": r.GetAllow(), "protocol": r.GetProtocol(), "strip_path": r.GetStripPath(),
	}
}
