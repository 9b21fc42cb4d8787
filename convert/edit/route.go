package edit

import (
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// routes defines the flags for HTTP routes.
func (e *Edits) routes() {
	const form = ": host=HOST, and optionally path, port, tls (auto, internal, off or a secret), exact, redirect, sticky, allow, protocol, strip-path, " +
		"basic-auth, realm, forward-auth, auth-headers, auth-signin, request-header, response-header, hsts, cors, redirect-to, redirect-status, " +
		"rewrite-to, max-body, rate-limit, rate-burst and timeout"
	listFlagWithKey(e, list{
		"route", "", "serve a port (default 80) over HTTPS under a host name, on every node" + form,
		"add a route, or replace the one with the same host and path" + form, "remove a route: HOST[/PATH]; without a path, remove all routes of the host",
	}, rejectDuplicates(flags.Route, "route", spec.RouteName),
		func(s *Spec, r *clusterpb.Route) {
			if i := slices.IndexFunc(s.GetRoutes(), func(old *clusterpb.Route) bool { return spec.RouteName(old) == spec.RouteName(r) }); i >= 0 {
				e.checkReplacement(s.GetRoutes()[i], r)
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

// checkReplacement reports the settings that a route loses because --route-add does not repeat them. Losing
// authentication is an error. Losing an allow list is only a warning, because released versions accept that.
func (e *Edits) checkReplacement(old, next *clusterpb.Route) {
	if routeopt.Authenticates(old) && !routeopt.Authenticates(next) {
		key := old.GetHost() + spec.RoutePath(old)
		if old.GetExact() {
			key += ",exact"
		}
		e.missing = append(e.missing, errtext.Invalidf(
			"--route-add would remove the authentication of route %s: repeat its options, or also pass --route-rm %s", spec.RouteName(old), key))
	}
	var lost []string
	if len(old.GetAllow()) > 0 && len(next.GetAllow()) == 0 {
		lost = append(lost, "allow="+strings.Join(old.GetAllow(), ";"))
	}
	kept := routeopt.Fields(next)
	for i, f := range routeopt.Fields(old) {
		if len(f.Values) > 0 && len(kept[i].Values) == 0 {
			lost = append(lost, f.Key)
		}
	}
	if len(lost) > 0 {
		e.warnings = append(e.warnings, "--route-add replaces route "+spec.RouteName(old)+", which no longer has "+strings.Join(lost, ", "))
	}
}
