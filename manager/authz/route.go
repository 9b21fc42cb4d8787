package authz

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// routeOwner returns the access object of a route's service, or of its balancer's stack.
func routeOwner(st *state.State, r *clusterpb.HostRoute) access.Object {
	if svc, ok := st.Service(r.GetOwnerId()); ok {
		return serviceObject(svc)
	}
	return access.Stack(r.GetStack())
}

// host checks the routes that a change adds to a host. The services and balancers that own the routes are checked
// separately.
func (d diff) host(name string) error {
	byOwner := func(st *state.State) map[string][]*clusterpb.Route {
		h, _ := st.Host(name)
		routes := make(map[string][]*clusterpb.Route)
		for _, r := range h.GetRoutes() {
			routes[r.GetOwnerId()] = append(routes[r.GetOwnerId()], r.GetRoute())
		}
		return routes
	}
	was := byOwner(d.before.st)
	for owner, routes := range byOwner(d.after.st) {
		if err := d.after.checkRoutes(owner, was[owner], routes); err != nil {
			return err
		}
	}
	return nil
}

// checkRoutes checks that the user may change the routes of a service or balancer from the list "was" to the list
// "next". It does not check a path, a secret or an authentication server that the old routes already use, so an admin
// can share those with a team.
func (s *Scope) checkRoutes(ownerID string, was, next []*clusterpb.Route) error {
	paths, secrets, servers := make(map[string]bool), make(map[[2]string]bool), map[string]bool{"": true}
	for _, r := range was {
		paths[spec.RouteName(r)], servers[r.GetForwardAuth()] = true, true
		for _, name := range routeopt.Secrets(r) {
			secrets[[2]string{r.GetHost(), name}] = true
		}
	}
	claimed := make(map[string]bool)
	return checkEach(next, func(r *clusterpb.Route) (err error) {
		if !paths[spec.RouteName(r)] && !claimed[r.GetHost()] {
			err, claimed[r.GetHost()] = s.claimHost(ownerID, r.GetHost()), true
		}
		for _, name := range routeopt.Secrets(r) {
			if !secrets[[2]string{r.GetHost(), name}] {
				err = cmp.Or(err, ifExists(s.file(access.UseFile, file.Secret, name)))
			}
		}
		if !servers[r.GetForwardAuth()] {
			err = cmp.Or(err, s.useAuthServer(r))
		}
		return err
	})
}

// useAuthServer checks a new URL of forward-auth. The proxy requests the URL regardless of allow lists and network
// policies, and relays the response. The user must therefore be allowed to update the server.
func (s *Scope) useAuthServer(r *clusterpb.Route) error {
	name := routeopt.AuthServer(r).Name
	namespace, _, isBalancer := strings.Cut(name, "/")
	svc, isService := s.st.ServiceByName(name)
	switch {
	case access.AllowsAll(s.user, access.UpdateService),
		isBalancer && access.Allows(s.user, access.UpdateService, access.Stack(namespace)),
		isService && access.Allows(s.user, access.UpdateService, serviceObject(svc)):
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("permission denied: forward-auth names a server outside the scope of user %s", s.user.GetName()))
}

// claimAuthServer checks the name of a new service. Routes may still name a removed service as their authentication
// server, and the new service would decide who may use them.
func (s *Scope) claimAuthServer(name string) error {
	for r := range state.RoutesAuthenticatedBy(s.st, name) {
		if !access.Allows(s.user, access.UpdateService, routeOwner(s.st, r)) {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
				"permission denied: a route outside the scope of user %s uses the name %s for authentication", s.user.GetName(), name))
		}
	}
	return nil
}

// claimHost checks a new route on a host. The route could receive requests that are meant for other services or
// balancers, so the user must be allowed to update each of those owners. The error does not name the other service or
// balancer.
func (s *Scope) claimHost(ownerID, host string) error {
	isForeign := func(r *clusterpb.HostRoute) bool {
		return r.GetOwnerId() != ownerID && !access.Allows(s.user, access.UpdateService, routeOwner(s.st, r))
	}
	switch {
	case access.AllowsAll(s.user, access.UpdateService):
		return nil
	case host == spec.AnyHost:
		return errdefs.ErrPermissionDenied.WithMessage("permission denied: a route for every host (*) needs the role deployer without a scope")
	case slices.ContainsFunc(state.Overlapping(s.st, host), isForeign):
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("permission denied: host %s overlaps with a route outside the scope of user %s", host, s.user.GetName()))
	}
	return nil
}
