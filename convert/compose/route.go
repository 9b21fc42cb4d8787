package compose

import (
	"strings"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// readRoutes reads a service's routes. Each is a value of --route, or a mapping with the same keys. Secrets and
// services are referenced by their keys.
func readRoutes(p *project, service value) (routes []*clusterpb.Route) {
	for _, item := range service.Get(extension, "routes").Items() {
		r := readRoute(item)
		if r == nil {
			continue
		}
		if key := r.GetSecret(); key != "" {
			r.Secret = p.objectName(p.declaration("secrets", key, item))
		}
		if key := r.GetBasicAuth(); key != "" {
			r.BasicAuth = p.objectName(p.declaration("secrets", key, item))
		}
		if key := routeopt.AuthServer(r).Name; p.workloads[key].IsSet() {
			r.ForwardAuth = renameAuthServer(r, p.serviceName(key))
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
	for _, f := range routeopt.Fields(nil) {
		for _, v := range optionValues(item, f) {
			ok = check(v.value, flags.SetRouteKey(r, f.Key, v.text)) && ok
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

// optionKey returns the key of a route option in a Compose file.
func optionKey(f routeopt.Field) string {
	if strings.HasSuffix(f.Key, "-header") {
		f.Key += "s"
	}
	return strings.ReplaceAll(f.Key, "-", "_")
}

// optionValue is a value of a route option in the syntax of --route, with its place in the file.
type optionValue struct {
	value value
	text  string
}

// optionValues returns the values of a route option. Headers are a list of "NAME: VALUE", or a mapping. An empty value
// is not skipped, because a variable that is not set must not turn authentication off.
func optionValues(route value, f routeopt.Field) (values []optionValue) {
	v := route.Get(optionKey(f))
	if !f.List {
		if route.Has(optionKey(f)) {
			values = append(values, optionValue{v, v.Text()})
		}
		return values
	}
	items := []value{v}
	if !v.IsMapping() {
		items = v.Items()
	}
	for _, item := range items {
		if !item.IsMapping() {
			values = append(values, optionValue{item, item.Text()})
			continue
		}
		for _, header := range item.Entries() {
			values = append(values, optionValue{header, strings.TrimSpace(header.Key() + ": " + header.Text())})
		}
	}
	return values
}

// renameAuthServer returns the URL of forward-auth with another name for its service.
func renameAuthServer(r *clusterpb.Route, name string) string {
	return strings.Replace(r.GetForwardAuth(), "://"+routeopt.AuthServer(r).Name, "://"+name, 1)
}

func exportRoute(e *exporter, r *clusterpb.Route) mapping {
	source := spec.RouteSource(r)
	if name := r.GetSecret(); name != "" {
		source = spec.RouteSource(&clusterpb.Route{Tls: r.GetTls(), Secret: e.refer("secrets", name)})
	}
	out := mapping{
		"host": r.GetHost(), "path": r.GetPath(), "exact": r.GetExact(), "port": r.GetPort(), "tls": valueIf(source != "auto", source),
		"redirect": valueIf(r.GetNoRedirect(), false), "sticky": r.GetSticky(), "allow": r.GetAllow(), "protocol": r.GetProtocol(), "strip_path": r.GetStripPath(),
	}
	r = protocopy.Shallow(r)
	if name := r.GetBasicAuth(); name != "" {
		r.BasicAuth = e.refer("secrets", name)
	}
	r.ForwardAuth = renameAuthServer(r, e.serviceKey(routeopt.AuthServer(r).Name))
	for _, f := range routeopt.Fields(r) {
		if f.List {
			out[optionKey(f)] = f.Values
		} else if len(f.Values) > 0 {
			out[optionKey(f)] = f.Values[0]
		}
	}
	out["hsts"] = r.GetHsts()
	return out
}
