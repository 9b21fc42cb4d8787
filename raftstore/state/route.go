package state

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// updateHosts updates the host objects after the command has written services or balancers. It copies their routes to
// the hosts, and checks the result. It runs after all writes of a change, so that services and balancers may swap
// routes, or swap a port for a route.
func (tx *tx) updateHosts() error {
	declared := make(map[string][]*clusterpb.HostRoute)
	for _, ref := range tx.touched[tx.routed:] {
		switch ref.Kind {
		case KindService:
			svc, _ := tx.services.get(ref.ID)
			declared[ref.ID] = serviceRoutes(ref.ID, svc.GetSpec())
		case KindBalancer:
			b, _ := tx.balancers.get(ref.ID)
			declared[ref.ID] = balancerRoutes(b)
		case KindCluster:
			if routes := dashroute.HostRoutes(tx.cluster.one()); len(routes) > 0 || tx.hosts.has(hostByOwner, dashroute.Owner) {
				declared[dashroute.Owner] = routes
			}
		default: // has no routes
		}
	}
	tx.routed = len(tx.touched)
	if len(declared) == 0 {
		return nil
	}
	hadRoutes := tx.hosts.has(hostRouted, "")
	for _, h := range tx.changedHosts(declared) {
		if err := tx.checkHost(h); err != nil {
			return err
		}
		tx.updateInterim(h)
		tx.storeHost(h)
	}
	if tx.hosts.len() > spec.MaxHosts {
		return reject(exhausted, "the cluster would have %d hosts with a route or a certificate: at most %d", tx.hosts.len(), spec.MaxHosts)
	}
	if !tx.hosts.has(hostRouted, "") {
		return nil
	}
	return tx.checkProxyPorts(hadRoutes, "")
}

func serviceRoutes(serviceID string, s *clusterpb.ServiceSpec) (routes []*clusterpb.HostRoute) {
	for _, r := range s.GetRoutes() {
		routes = append(routes, &clusterpb.HostRoute{Route: r, OwnerId: serviceID, OwnerName: s.GetName(), Stack: stack.Of(s)})
	}
	return routes
}

func balancerRoutes(b *clusterpb.Balancer) (routes []*clusterpb.HostRoute) {
	for _, r := range b.GetSpec().GetRoutes() {
		routes = append(routes, &clusterpb.HostRoute{Route: r, OwnerId: b.GetId(), OwnerName: b.GetSpec().GetName(), Stack: b.GetSpec().GetStack(), Balancer: true})
	}
	return routes
}

// changedHosts returns the new versions of the hosts that are affected by the declared routes, ordered by name. The
// "declared" argument maps the ID of each service or balancer to its new routes.
func (tx *tx) changedHosts(declared map[string][]*clusterpb.HostRoute) (changed []*clusterpb.Host) {
	byHost := make(map[string][]*clusterpb.HostRoute)
	for _, owner := range slices.Sorted(maps.Keys(declared)) {
		for h := range tx.hosts.with(hostByOwner, owner) {
			byHost[h.GetId()] = slices.Clip(byHost[h.GetId()]) // list the host even if it gets no route
		}
		for _, r := range declared[owner] {
			byHost[r.GetRoute().GetHost()] = append(byHost[r.GetRoute().GetHost()], r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byHost)) {
		old, ok := tx.hosts.get(name)
		if !ok {
			old = &clusterpb.Host{Id: name, Version: tx.index}
		}
		routes := byHost[name]
		for _, r := range old.GetRoutes() {
			if _, replaced := declared[r.GetOwnerId()]; !replaced {
				routes = append(routes, r)
			}
		}
		slices.SortStableFunc(routes, byPrecedence)
		if !slices.EqualFunc(routes, old.GetRoutes(), sameRoute) {
			h := shallow(old)
			h.Routes = routes
			changed = append(changed, h)
		}
	}
	return changed
}

func sameRoute(a, b *clusterpb.HostRoute) bool { return a == b || proto.Equal(a, b) }

// byPrecedence puts longer paths first, and an exact path before a prefix match on the same path. It returns 0 for
// routes that match the same requests.
func byPrecedence(a, b *clusterpb.HostRoute) int {
	x, y := spec.RoutePath(a.GetRoute()), spec.RoutePath(b.GetRoute())
	switch order := cmp.Or(cmp.Compare(len(y), len(x)), cmp.Compare(x, y)); {
	case order != 0 || a.GetRoute().GetExact() == b.GetRoute().GetExact():
		return order
	case a.GetRoute().GetExact():
		return -1
	}
	return 1
}

// checkHost rejects a host whose routes conflict or name a secret that does not exist.
func (tx *tx) checkHost(h *clusterpb.Host) error {
	routes := h.GetRoutes()
	if h.GetId() == "" {
		return reject(invalid, "a route needs a host")
	}
	if len(routes) > spec.MaxRoutes {
		return reject(exhausted, "host %s would have %d routes: at most %d", h.GetId(), len(routes), spec.MaxRoutes)
	}
	// A service on the dashboard's host would share its origin, and could act as any user who is signed in.
	if len(routes) > 1 && slices.ContainsFunc(routes, func(r *clusterpb.HostRoute) bool { return r.GetOwnerId() == dashroute.Owner }) {
		return reject(alreadyExists, `the dashboard cannot share host %s with another route; see "muster route ls"`, h.GetId())
	}
	var secured *clusterpb.HostRoute
	for i, r := range routes {
		if i > 0 && byPrecedence(routes[i-1], r) == 0 {
			return reject(alreadyExists, "route %s belongs to %s", spec.RouteName(r.GetRoute()), otherOwner(r, routes[i-1]))
		}
		if name := r.GetRoute().GetBasicAuth(); name != "" {
			if _, ok := tx.FileByName(file.Secret, name); !ok {
				return reject(notFound, "route %s: there is no secret %q; basic-auth is the name of a secret in htpasswd format", spec.RouteName(r.GetRoute()), name)
			}
		}
		if spec.RouteTLS(r.GetRoute()) == clusterpb.Route_TLS_OFF {
			continue
		}
		if secured = cmp.Or(secured, r); spec.RouteSource(secured.GetRoute()) != spec.RouteSource(r.GetRoute()) {
			return reject(precondition, `the routes of host %s would have different certificates: give them the same value of tls; see "muster route ls"`, h.GetId())
		}
	}
	if name := secured.GetRoute().GetSecret(); name != "" {
		if _, ok := tx.FileByName(file.Secret, name); !ok {
			return reject(notFound, "route %s: there is no secret %q; tls is auto, internal, off or the name of a secret", spec.RouteName(secured.GetRoute()), name)
		}
	}
	return nil
}

// otherOwner describes the owner of the other route, for an error about a route conflict. It names the owner only if
// both routes belong to the same stack, because the caller's scope may not cover other stacks.
func otherOwner(other, own *clusterpb.HostRoute) string {
	if other.GetStack() != own.GetStack() {
		return `another service; see "muster route ls"`
	}
	return "service " + other.GetOwnerName()
}

// proxyPorts returns the ports on which every node listens while the cluster has a route.
func proxyPorts() []port.Key { return []port.Key{port.TCP(80), port.TCP(443)} }

// checkProxyPorts fails if a port of the proxy is published in any mode, except by the service with the given ID.
// hadRoutes selects the error text. If hadRoutes is true, the error blames the newly published port. Otherwise the
// error blames the cluster's first route, which the change is adding.
func (tx *tx) checkProxyPorts(hadRoutes bool, except string) error {
	for _, key := range proxyPorts() {
		publisher := ""
		for svc := range tx.services.with(serviceByPort, key.String()) {
			if svc.GetId() != except {
				publisher = svc.GetSpec().GetName()
			}
		}
		for b := range tx.balancers.with(balancerByPort, key.String()) {
			publisher = b.GetSpec().GetName()
		}
		switch {
		case publisher == "":
		case hadRoutes:
			return rejectProxyPort(key)
		default:
			return reject(alreadyExists, "routes need ports 80 and 443 on every node, but port %s is published by service %s", key, publisher)
		}
	}
	return nil
}

func rejectProxyPort(key port.Key) error {
	return reject(alreadyExists, "port %s cannot be published: routes use it on every node; add a route instead, or publish another port", key)
}

// checkRestoredRoutes checks the routes and ports of the spec that an automatic rollback is about to restore. If the
// check were left to updateHosts, a failure would reject the entire command, and the rollout would never end.
//
// An automatic rollback has no user whose permissions could be checked. The rollback therefore does not restore a route
// on a host that another stack has started to use. Nor does it remove the authentication of a route.
func (tx *tx) checkRestoredRoutes(svc *clusterpb.Service, back *clusterpb.ServiceSpec) error {
	if r := routeopt.LostLogin(svc.GetSpec().GetRoutes(), back.GetRoutes()); r != nil {
		return reject(precondition, "route %s would lose its authentication", spec.RouteName(r))
	}
	routed := len(back.GetRoutes()) > 0
	for h := range tx.hosts.with(hostRouted, "") {
		if routed = routed || slices.ContainsFunc(h.GetRoutes(), func(r *clusterpb.HostRoute) bool { return r.GetOwnerId() != svc.GetId() }); routed {
			break
		}
	}
	for _, key := range publishedKeys(back.GetPorts()) {
		if routed && slices.Contains(proxyPorts(), key) {
			return rejectProxyPort(key)
		}
	}
	added := 0
	for _, h := range tx.changedHosts(map[string][]*clusterpb.HostRoute{svc.GetId(): serviceRoutes(svc.GetId(), back)}) {
		if err := cmp.Or(tx.checkHost(h), tx.checkReturn(svc, h)); err != nil {
			return err
		}
		if _, exists := tx.hosts.get(h.GetId()); !exists {
			added++
		}
	}
	switch {
	case tx.hosts.len()+added > spec.MaxHosts:
		return reject(exhausted, "the cluster would have more than %d hosts with a route or a certificate", spec.MaxHosts)
	case len(back.GetRoutes()) > 0:
		return tx.checkProxyPorts(false, svc.GetId())
	}
	return nil
}

// checkReturn checks a rollback that would give svc a route on a host where svc currently has no route. It fails if
// that host overlaps with a route outside the service's stack. The "next" argument is the new version of the host.
func (tx *tx) checkReturn(svc *clusterpb.Service, next *clusterpb.Host) error {
	isOwn := func(r *clusterpb.HostRoute) bool { return r.GetOwnerId() == svc.GetId() }
	if old, _ := tx.hosts.get(next.GetId()); slices.ContainsFunc(old.GetRoutes(), isOwn) {
		return nil
	}
	for _, r := range tx.overlapping(next.GetId()) {
		if !isOwn(r) && (r.GetStack() == "" || r.GetStack() != stack.Of(svc.GetSpec())) {
			return reject(alreadyExists, "host %s is in use by another service", next.GetId())
		}
	}
	return nil
}

// RoutesWith returns the routes whose certificate or passwords are in the secret f. It returns nil for a config.
func RoutesWith(s *State, f *clusterpb.File) []*clusterpb.HostRoute {
	return objectsOf(s).routesWith(f)
}

func (o *objects) routesWith(f *clusterpb.File) (routes []*clusterpb.HostRoute) {
	if f.GetSpec().GetKind() != file.Secret {
		return nil
	}
	for h := range o.hosts.with(hostBySecret, f.GetSpec().GetName()) {
		for _, r := range h.GetRoutes() {
			if slices.Contains(routeopt.Secrets(r.GetRoute()), f.GetSpec().GetName()) {
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// rollbackSecretIndex returns the names of the secrets that the service's routes would use if its unfinished rollout
// were rolled back.
func rollbackSecretIndex(svc *clusterpb.Service) (names []string) {
	hadRoutes := slices.ContainsFunc(svc.GetHistory(), func(r *clusterpb.SpecRecord) bool { return len(r.GetSpec().GetRoutes()) > 0 })
	if !hadRoutes || rollout.IsOver(svc.GetUpdate().GetState()) {
		return nil
	}
	for _, r := range rollout.Retreat(svc).GetSpec().GetRoutes() {
		names = append(names, routeopt.Secrets(r)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkRouteSecretUnused fails if a route uses the secret f, or would use it after a rollout is rolled back.
func (tx *tx) checkRouteSecretUnused(f *clusterpb.File) error {
	if routes := tx.routesWith(f); len(routes) > 0 {
		return reject(precondition, "%s is in use by route %s", file.Name(f.GetSpec()), spec.RouteName(routes[0].GetRoute()))
	}
	for svc := range tx.services.with(serviceByRollbackSecret, f.GetSpec().GetName()) {
		if f.GetSpec().GetKind() == file.Secret {
			return reject(precondition, "%s is needed until the rollout of service %s is over, which may go back to it", file.Name(f.GetSpec()), svc.GetSpec().GetName())
		}
	}
	return nil
}

// RouteSecret returns the current content of the named secret. Unlike tasks, routes always use the newest revision.
func RouteSecret(s *State, name string) []byte {
	f, _ := s.FileByName(file.Secret, name)
	content, _ := s.FileContent(f.GetId(), file.Present(f).GetNumber())
	return content
}
