package traefik

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// The usual names of the entry points for ports 80 and 443. Any other entry point may listen on a private address.
const (
	plainEntryPoints  = "web http insecure webinsecure web-insecure"
	secureEntryPoints = "websecure https secure web-secure"
)

// candidate is a route for one alternative of a router's rule.
type candidate struct {
	*clusterpb.Route
	router   string
	priority int
	// secure and plain are the schemes on which the router listens. upgrades is set if it redirects HTTP to HTTPS.
	secure, plain, upgrades bool
}

// translation is a hint that is being built.
type translation struct {
	Hint
	service *clusterpb.ServiceSpec
	labels  section
	// middlewares has those of all services, because Traefik shares them.
	middlewares section
}

// router returns the routes of a router, without their TLS mode.
func (t *translation) router(name string) (list []*candidate) {
	labels, at := t.labels.sub("http.routers."+name), "router "+name
	matches := parseRule(labels.get("rule"))
	if len(matches) == 0 {
		t.lack(at+"'s rule", true)
		return nil
	}
	base := candidate{Route: flags.NewRoute(), router: name, priority: len(labels.get("rule"))}
	if n, _ := strconv.Atoi(labels.get("priority")); n != 0 { // 0 selects the default
		base.priority = n
	}
	t.setSchemes(&base, labels)
	if !t.setBackend(base.Route, labels.get("service")) {
		t.lack(at+"'s service "+labels.get("service"), true)
		return nil
	}
	for _, l := range labels {
		if o := l.option(); o != "tls" && !isUnder(o, "rule rulesyntax priority entrypoints service middlewares tls.certresolver tls.domains observability") &&
			(o != "tls.options" || l.value != "default") {
			t.lack(at+"'s "+l.key, true)
		}
	}
	for _, m := range matches {
		c := base
		c.Route = proto.CloneOf(base.Route)
		c.Path, c.Exact = m.path, m.exact
		if flags.SetRouteKey(c.Route, "host", cmp.Or(m.host, spec.AnyHost)) != nil || !isValid(c.Route) {
			t.lack(at+"'s rule", true)
			continue
		}
		list = append(list, &c)
	}
	t.applyMiddlewares(list, labels.get("middlewares"), nil)
	return list
}

func (t *translation) setSchemes(c *candidate, router section) {
	entryPoints := splitList(strings.ToLower(router.get("entrypoints")))
	c.plain = len(entryPoints) == 0
	for _, name := range entryPoints {
		switch {
		case isUnder(name, plainEntryPoints):
			c.plain = true
		case isUnder(name, secureEntryPoints):
			c.secure = true
		default:
			c.plain = true
			t.lack("entry point "+name, true)
		}
	}
	if isTrue(router.get("tls")) || len(router.sub("tls")) > 0 {
		c.secure, c.plain = true, false
	}
}

// setBackend applies the labels of a router's service. It returns false if the service is defined elsewhere.
func (t *translation) setBackend(route *clusterpb.Route, name string) bool {
	services := t.labels.sub("http.services")
	if names := services.names(); name == "" && len(names) == 1 {
		name = names[0]
	}
	labels := services.sub(localName(name))
	// Without labels, Traefik names the service after the container.
	if len(labels) == 0 && (len(services) > 0 || strings.Contains(localName(name), "@")) {
		return name == "noop@internal"
	}
	for _, l := range labels {
		switch o := strings.TrimPrefix(l.option(), "loadbalancer."); {
		case o == "server.port" && flags.SetRouteKey(route, "port", l.value) == nil:
		case o == "server.scheme" && flags.SetRouteKey(route, "protocol", l.value) == nil:
		case isUnder(o, "sticky"):
			route.Sticky = route.GetSticky() || l.value != "false"
		case o == "passhostheader" && isTrue(l.value), isUnder(o, "responseforwarding"):
		default:
			option, _, _ := strings.Cut(o, ".")
			t.lack("service "+name+"'s "+option, false)
		}
	}
	if labels.get("loadbalancer.server.port") == "" {
		if ports := t.service.GetPorts(); len(ports) > 0 {
			route.Port = slices.MinFunc(ports, func(a, b *clusterpb.Port) int { return cmp.Compare(a.GetTarget(), b.GetTarget()) }).GetTarget() // as in Traefik
		}
		t.note("check the port, which no label specifies")
	}
	return true
}

// localName removes the provider from the name of an object that labels define.
func localName(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(name, "@docker"), "@swarm")
}

func isValid(route *clusterpb.Route) bool {
	route = proto.CloneOf(route)
	route.Tls = clusterpb.Route_TLS_OFF
	return spec.ValidateRoutes([]*clusterpb.Route{route}) == nil
}

// merge returns one route for each host and path. A site usually has one router for HTTPS and one for HTTP.
func (t *translation) merge(all []*candidate) (list []*candidate) {
	// A route redirects HTTP itself, and must not serve what the router only redirected.
	all = slices.DeleteFunc(all, func(c *candidate) bool { return c.upgrades && !c.secure })
	slices.SortStableFunc(all, func(a, b *candidate) int { return cmp.Compare(b.priority, a.priority) })
	for _, secure := range []bool{true, false} {
		for _, c := range all {
			switch i := slices.IndexFunc(list, func(first *candidate) bool { return spec.RouteName(first.Route) == spec.RouteName(c.Route) }); {
			case c.secure != secure:
			case i < 0:
				list = append(list, c)
			case proto.Equal(list[i].Route, c.Route):
				list[i].plain = list[i].plain || c.plain
			default:
				t.lack("the difference between routers "+list[i].router+" and "+c.router, true)
			}
		}
	}
	for _, c := range list {
		if slices.ContainsFunc(list, c.isShadowedBy) {
			t.lack("the priority of router "+c.router, true)
		}
		if path := c.GetPath(); path != "" && !c.GetExact() && !strings.HasSuffix(path, "/") && (len(c.GetAllow()) > 0 || routeopt.Authenticates(c.Route)) {
			t.note("a route matches whole segments, so the restrictions of " + path + " do not cover " + path + "-old")
		}
	}
	return list
}

// isShadowedBy reports whether Traefik prefers another router with a shorter path. Among routes, the longer path wins.
func (c *candidate) isShadowedBy(other *candidate) bool {
	return other.router != c.router && other.priority > c.priority && other.GetHost() == c.GetHost() && other.secure == c.secure &&
		!other.GetExact() && strings.HasPrefix(spec.RoutePath(c.Route), spec.RoutePath(other.Route))
}

// route returns the route with its TLS mode.
func (c *candidate) route() *clusterpb.Route {
	host := c.GetHost()
	switch {
	case !c.secure:
		c.Tls = clusterpb.Route_TLS_OFF
	case routeopt.IsPrivateHost(host) || host[0] == '*':
		c.Tls = clusterpb.Route_TLS_INTERNAL
	}
	c.NoRedirect = c.secure && c.plain && !c.upgrades
	return c.Route
}
