package network

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

func setRedirect(status uint32) func(*settings, string) error {
	return func(s *settings, value string) error {
		target, keepsURI := strings.CutSuffix(value, "$request_uri")
		if keepsURI {
			target = strings.TrimSuffix(target, "/") + "/*"
		}
		s.route.RedirectTo, s.route.RedirectStatus, s.keepsURI = target, status, keepsURI
		return rejectVariables(target)
	}
}

// setRedirectCode sets the status of the redirect that the named annotation specifies.
func setRedirectCode(name string) func(*settings, string) error {
	return func(s *settings, value string) error {
		if s.nginx(name) == "" || s.route.GetRedirectTo() == "" {
			return nil
		}
		return flags.SetRouteKey(s.route, "redirect-status", value)
	}
}

func setAppRoot(s *settings, value string) error {
	if value == "/" {
		return nil
	}
	s.appRoot = value
	if !strings.HasPrefix(value, "/") || validateRoute(s.appRootRoute(&clusterpb.Route{Host: spec.AnyHost})) != nil {
		return errors.New("use a path such as /app")
	}
	return rejectVariables(value)
}

// appRootRoute returns the redirect for the root of a route's host. It keeps the route's restrictions.
func (s *settings) appRootRoute(of *clusterpb.Route) *clusterpb.Route {
	route := proto.CloneOf(of)
	route.Path, route.Exact, route.StripPath, route.RewriteTo = "/", true, false, ""
	route.RedirectTo, route.RedirectStatus = s.appRoot, http.StatusFound
	return route
}

// firstOfEachHost returns the first rule of each host.
func firstOfEachHost(rules []rule) []rule {
	seen := make(map[string]bool)
	return slices.DeleteFunc(slices.Clone(rules), func(r rule) bool {
		repeated := seen[r.route.GetHost()]
		seen[r.route.GetHost()] = true
		return repeated
	})
}

// wwwRules returns the redirects of from-to-www-redirect, and adds their hosts to sources. As in ingress-nginx, a host
// that has an Ingress of its own is not redirected.
func wwwRules(rules []rule, sources map[string]certificateSource, set *objects.Set) (list []rule) {
	for _, r := range firstOfEachHost(slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return !r.www })) {
		to := r.route.GetHost()
		from, hasWWW := strings.CutPrefix(to, "www.")
		if !hasWWW {
			from = "www." + to
		}
		if _, served := sources[from]; served || spec.ValidateRouteHost(from) != nil || isServedElsewhere(from, set) {
			continue
		}
		scheme := "https://"
		if sources[to].mode == clusterpb.Route_TLS_UNSPECIFIED {
			scheme = "http://"
		}
		// Plain HTTP is redirected to the other host in one step.
		r.route = &clusterpb.Route{Host: from, Path: "/", Tls: r.route.GetTls(), NoRedirect: true, RedirectTo: scheme + to + "/*"}
		sources[from] = cmp.Or(certificate(r.ingress, r.route, set), sources[to])
		r.settings = &settings{ingress: r.ingress}
		list = append(list, r)
	}
	return list
}

// isServedElsewhere reports whether an Ingress of another namespace matches a host.
func isServedElsewhere(host string, set *objects.Set) bool {
	return slices.ContainsFunc(set.AllNamespaces(kinds.Ingresses), func(obj kinds.Object) bool {
		other, ok := obj.(*networkingv1.Ingress)
		return ok && other.Namespace != set.Namespace && slices.ContainsFunc(other.Spec.Rules, func(r networkingv1.IngressRule) bool {
			return r.Host != "" && (r.Host == host || r.Host == spec.Wildcard(host))
		})
	})
}
