// Package traefik translates the labels with which services configure Traefik to equivalent routes. The result is only
// a hint for the user. The package does no I/O.
package traefik

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// Hint is the translation of one service's labels.
type Hint struct {
	Routes []*clusterpb.Route
	// Restrictions and Features name the settings that the routes lack. Only Restrictions may limit access. They
	// contain the names of objects and options, but no values of middlewares, which can be password hashes.
	Restrictions, Features []string
	// Notes are the steps that the user must take.
	Notes []string
}

// needsProxy reports whether a service has routers for Traefik, and no routes.
func needsProxy(s *clusterpb.ServiceSpec) bool {
	labels := labelsOf(s)
	hasRouters := slices.ContainsFunc(labels, func(l label) bool { return isUnder(l.option(), "http.routers tcp.routers udp.routers") })
	return hasRouters && len(s.GetRoutes()) == 0 && !strings.EqualFold(labels.get("enable"), "false")
}

// isProxy reports whether a service runs Traefik. Other images are recognized by the options for Traefik's providers.
func isProxy(s *clusterpb.ServiceSpec) bool {
	c := pod.Main(s.GetTask())
	if ref, err := image.Parse(c.GetImage()); err == nil && path.Base(ref.Repository) == "traefik" {
		return true
	}
	return s.GetName() == "traefik" || strings.HasSuffix(s.GetName(), "_traefik") ||
		slices.ContainsFunc(slices.Concat(c.GetCommand(), c.GetArgs(), c.GetEnv()), func(word string) bool {
			return isUnder(strings.ToLower(word), "--providers") || strings.HasPrefix(word, "TRAEFIK_PROVIDERS_")
		})
}

// Translate returns the routes for a service's labels. others may define its middlewares.
func Translate(s *clusterpb.ServiceSpec, others []*clusterpb.ServiceSpec) Hint {
	t := &translation{service: s, labels: labelsOf(s)}
	for _, owner := range slices.Concat([]*clusterpb.ServiceSpec{s}, others) {
		defined := t.middlewares.names()
		t.middlewares = append(t.middlewares, slices.DeleteFunc(labelsOf(owner).sub("http.middlewares"), func(l label) bool {
			name, _, _ := strings.Cut(l.key, ".")
			return slices.Contains(defined, name)
		})...)
	}
	for _, l := range t.labels {
		switch o := l.option(); {
		case isUnder(o, "tcp udp"):
			t.lack(strings.ToUpper(o[:len("tcp")])+" routers (publish a port instead)", false)
		case strings.HasPrefix(o, "constraint-label"): // the customary name of the label with which Traefik selects services
		case !isUnder(o, "enable docker swarm tags backend http.routers http.services http.middlewares"):
			t.lack("label traefik."+l.key, true)
		}
	}
	var all []*candidate
	for _, name := range t.labels.sub("http.routers").names() {
		all = append(all, t.router(name)...)
	}
	for _, c := range t.merge(all) {
		t.Routes = append(t.Routes, c.route())
	}
	return t.Hint
}

func (t *translation) lack(setting string, mayRestrict bool) {
	if mayRestrict {
		t.Restrictions = appendNew(t.Restrictions, setting)
	} else {
		t.Features = appendNew(t.Features, setting)
	}
}

func (t *translation) note(step string) { t.Notes = appendNew(t.Notes, step) }

func appendNew(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// Syntax formats routes, which are values of --route, for one interface.
type Syntax func(routes []string) (lines []string)

// Compose formats routes as the key of a service in a Compose file.
func Compose(routes []string) []string {
	lines := []string{"x-muster:", "  routes:"}
	for _, route := range routes {
		lines = append(lines, "    - "+strconv.Quote(strings.ReplaceAll(route, "$", "$$")))
	}
	return lines
}

// Flags formats routes as options of "service update" in a shell.
func Flags(routes []string) (lines []string) {
	for _, route := range routes {
		lines = append(lines, "--route-add '"+strings.ReplaceAll(route, "'", `'\''`)+"'")
	}
	return lines
}

// Warnings returns a warning for each declared service that relies on Traefik, unless a declared or an existing service
// runs Traefik. existing is called only if a service relies on Traefik. If it fails, there are no warnings.
func Warnings(declared []*clusterpb.ServiceSpec, existing func() ([]*clusterpb.ServiceSpec, error), syntax Syntax) (warnings []string) {
	if !slices.ContainsFunc(declared, needsProxy) || slices.ContainsFunc(declared, isProxy) {
		return nil
	}
	others, err := existing()
	if err != nil || slices.ContainsFunc(others, isProxy) {
		return nil
	}
	for _, s := range declared {
		if needsProxy(s) {
			warnings = append(warnings, Translate(s, slices.Concat(declared, others)).warning(s.GetName(), syntax))
		}
	}
	return warnings
}

func (h Hint) warning(service string, syntax Syntax) string {
	lines := []string{"service " + service + " has labels for Traefik, but no Traefik service was found"}
	if len(h.Restrictions) > 0 {
		lines = append(lines, "routes lack these settings, which may restrict access: "+strings.Join(h.Restrictions, ", "))
	}
	if len(h.Features) > 0 {
		lines = append(lines, "routes lack these features: "+strings.Join(h.Features, ", "))
	}
	if len(h.Routes) > 0 {
		var routes []string
		for _, r := range h.Routes {
			routes = append(routes, spec.RouteText(r))
		}
		lines = append(lines, "to use muster's proxy instead, add:")
		for _, line := range syntax(routes) {
			lines = append(lines, "  "+line)
		}
		lines = append(lines, h.Notes...)
	}
	for i, line := range lines {
		lines[i] = text.Printable(line)
	}
	return strings.Join(lines, "\n  ")
}
