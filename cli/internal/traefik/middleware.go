package traefik

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/proto/spec"
)

// maxChainDepth limits the nesting of chains.
const maxChainDepth = 4

// applyMiddlewares applies a comma-separated list of middlewares. chains has the names of the enclosing chains.
func (t *translation) applyMiddlewares(routes []*candidate, names string, chains []string) {
	for _, name := range splitList(names) {
		labels := t.middlewares.sub(localName(name))
		if len(labels) == 0 {
			t.lack("middleware "+name+" (defined elsewhere)", true)
		}
		for _, kind := range labels.names() {
			options, at := labels.sub(kind), "middleware "+name+" ("+kind+")"
			switch kind = strings.ToLower(kind); {
			case kind == "chain" && len(chains) < maxChainDepth && !slices.Contains(chains, name):
				t.applyMiddlewares(routes, options.get("middlewares"), append(slices.Clip(chains), name))
			case kind == "redirectregex" && !slices.ContainsFunc(routes, func(c *candidate) bool { return matchesRedirect(c, options) }):
				t.lack(at, true)
			default:
				for _, c := range routes {
					t.applyMiddleware(c, localName(name), kind, options, at)
				}
			}
		}
	}
}

// applyMiddleware changes a route only if the result is valid.
func (t *translation) applyMiddleware(c *candidate, name, kind string, options section, at string) {
	next := *c
	next.Route = proto.CloneOf(c.Route)
	var applied bool
	var known string // the options that are applied or have no effect
	switch kind {
	case "basicauth":
		known, applied = "users usersfile realm removeheader", !routeopt.Authenticates(c.Route)
		next.BasicAuth, next.Realm = name, options.get("realm")
		t.note("put the users of middleware " + name + " into a secret with that name, in htpasswd format")
	case "forwardauth":
		known = "address authresponseheaders trustforwardheader"
		next.ForwardAuth, next.AuthHeaders = options.get("address"), splitList(options.get("authresponseheaders"))
		applied = !routeopt.Authenticates(c.Route) && next.GetForwardAuth() != ""
	case "ipallowlist", "ipwhitelist":
		known, applied = "sourcerange", len(c.GetAllow()) == 0 && next.set("allow", strings.Join(splitList(options.get("sourcerange")), ";"))
	case "ratelimit":
		known, applied = "average period burst", next.setRateLimit(options)
	case "buffering":
		known = "maxrequestbodybytes memrequestbodybytes memresponsebodybytes"
		applied = next.set("max-body", cmp.Or(options.get("maxrequestbodybytes"), "0"))
	case "redirectscheme":
		known, next.upgrades = "scheme permanent port", true
		applied = options.get("scheme") == "https" && cmp.Or(options.get("port"), "443") == "443"
	case "redirectregex":
		known, applied = "regex replacement permanent", next.setRedirect(options)
	case "stripprefix":
		known, applied = "prefixes forceslash", next.setStripPrefix(splitList(options.get("prefixes")))
	case "addprefix":
		known, applied = "prefix", c.GetRewriteTo() == "" && next.set("rewrite-to", options.get("prefix")+strings.TrimSuffix(c.GetPath(), "/")+"/*")
	case "replacepath":
		known, applied = "path", next.set("rewrite-to", options.get("path"))
	case "headers":
		options, applied = t.setHeaders(&next, options), true
	}
	if !applied || !isValid(next.Route) {
		t.lack(at, !isUnder(kind, "compress retry errors contenttype circuitbreaker"))
		return
	}
	*c = next
	for _, l := range options {
		if !isUnder(l.option(), known) {
			t.lack("middleware "+name+"'s "+l.key, true)
		}
	}
}

func (c *candidate) set(key, value string) bool { return flags.SetRouteKey(c.Route, key, value) == nil }

func (c *candidate) setRateLimit(options section) bool {
	average, period := cmp.Or(options.get("average"), "0"), cmp.Or(options.get("period"), "1")
	if strings.Trim(period, "0123456789") == "" {
		period += "s"
	}
	return average == "0" || c.GetRateLimit() == 0 && c.set("rate-limit", average+"/"+period) && c.set("rate-burst", cmp.Or(options.get("burst"), "1"))
}

// setStripPrefix succeeds if the first prefix that overlaps the route is the route's path, or if none overlaps it.
func (c *candidate) setStripPrefix(prefixes []string) bool {
	path := strings.TrimSuffix(spec.RoutePath(c.Route), "/")
	for _, prefix := range prefixes {
		if prefix = strings.TrimSuffix(prefix, "/"); prefix != "" && (strings.HasPrefix(path, prefix) || strings.HasPrefix(prefix, path+"/")) {
			again := c.GetStripPath()
			c.StripPath = true
			return prefix == path && !again
		}
	}
	return true
}

// probe is a path and a query below a route, which no pattern is expected to name.
const probe = "/9z/z9?z=9"

// redirects returns the URLs of a route's root and of the probe, and their targets. The target of a URL that the
// middleware does not match is the URL itself.
func redirects(c *candidate, options section) (from, to [2]string) {
	root := "http://"
	if c.secure {
		root = "https://"
	}
	root += c.GetHost() + spec.RoutePath(c.Route)
	if from = [2]string{root, strings.TrimSuffix(root, "/") + probe}; c.GetExact() {
		from[1] = root
	}
	pattern, err := regexp.Compile(options.get("regex"))
	if err != nil {
		return from, from
	}
	return from, [2]string{pattern.ReplaceAllString(from[0], options.get("replacement")), pattern.ReplaceAllString(from[1], options.get("replacement"))}
}

func matchesRedirect(c *candidate, options section) bool {
	from, to := redirects(c, options)
	return from != to
}

// setRedirect recognizes the redirects that cover an entire route. It evaluates the pattern, because people write the
// same redirect in many ways.
func (c *candidate) setRedirect(options section) bool {
	from, to := redirects(c, options)
	target, keepsPath := strings.CutSuffix(to[1], probe)
	switch {
	case from == to: // the middleware is for another host of the router
		return true
	case to[1] == strings.Replace(from[1], "http://", "https://", 1) && !c.secure:
		c.upgrades = true
		return true
	case c.GetRedirectTo() != "":
		return false
	case to[0] == to[1]:
		c.RedirectTo = to[0]
	case keepsPath && target == strings.TrimSuffix(to[0], "/"):
		c.RedirectTo = target + "/*"
	default:
		return false
	}
	return isTrue(options.get("permanent")) || c.set("redirect-status", "302")
}
