package edit

import (
	"slices"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// routes defines the flags for HTTP routes.
func routes(e *Edits) {
	const form = ": host=HOST, and optionally path, port, tls (auto, internal, off or a secret), exact, redirect, sticky, allow, protocol and strip-path"
	listFlagWithKey(e, list{
		"route", "", "serve a port (default 80) over HTTPS under a host name, on every node" + form,
		"add a route, or replace the one with the same host and path" + form, "remove a route: HOST[/PATH]; without a path, remove all routes of the host",
	}, rejectDuplicates(flags.Route, "route", spec.RouteName),
		func(s *Spec, r *clusterpb.Route) {
			if i := slices.IndexFunc(s.GetRoutes(), func(old *clusterpb.Route) bool { return spec.RouteName(old) == spec.RouteName(r) }); i >= 0 {
				s.Routes[i] = r
				return
			}
			s.Routes = append(s.GetRoutes(), r)
		}, flags.Route,
		func(s *Spec, r *clusterpb.Route) {
			matches := func(old *clusterpb.Route) bool {
				samePath := spec.RoutePath(old) == spec.RoutePath(&clusterpb.Route{Path: r.GetPath(), Exact: old.GetExact()})
				return old.GetHost() == r.GetHost() && (r.GetPath() == "" || samePath) && (old.GetExact() || !r.GetExact())
			}
			if !slices.ContainsFunc(s.GetRoutes(), matches) {
				e.missing = append(e.missing, errtext.Invalidf("--route-rm: the service has no route for %s", r.GetHost()+r.GetPath()))
			}
			s.Routes = slices.DeleteFunc(s.GetRoutes(), matches)
		})
}
