package network

import (
	"cmp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// patternCharacters make a path a regular expression in ingress-nginx, if rewrite-target or use-regex is set.
const patternCharacters = "()[]{}|+*?^$\\"

// bareRules returns the rules of an Ingress without the settings of its annotations. A host that has neither paths nor a
// default backend gets a rule without a backend, which only a redirect can serve.
func bareRules(ingress *networkingv1.Ingress, r *verdict.Report) (list []rule) {
	hosts := ingress.Spec.Rules
	if len(hosts) == 0 {
		hosts = []networkingv1.IngressRule{{}}
	}
	for i, host := range hosts {
		at, name := field.NewPath("spec", "rules").Index(i), cmp.Or(host.Host, spec.AnyHost)
		for j, p := range cmp.Or(host.HTTP, &networkingv1.HTTPIngressRuleValue{}).Paths {
			path := at.Child("http", "paths").Index(j)
			route, _ := parsePath(ingress, p)
			if route.Host = name; usesPatterns(ingress) && strings.ContainsAny(route.GetPath(), patternCharacters) {
				r.Reject(path.Child("path"), "regular expressions are not supported: use a prefix, and %sstrip-path to remove it", ownPrefix)
			}
			route.Path = spec.RoutePath(route)
			list = append(list, rule{route: route, backend: p.Backend.Service, path: path})
		}
		root := &clusterpb.Route{Host: name, Path: "/"}
		if backend := ingress.Spec.DefaultBackend; backend != nil {
			list = append(list, rule{route: root, backend: backend.Service, path: field.NewPath("spec", "defaultBackend"), fallback: true})
		} else if host.HTTP == nil {
			list = append(list, rule{route: root, path: at, fallback: true})
		}
	}
	return list
}

// parsePath converts the patterns that mean a prefix, and leaves other paths unchanged. rewrites is true if the route also
// does what rewrite-target specifies for the path.
func parsePath(ingress *networkingv1.Ingress, p networkingv1.HTTPIngressPath) (route *clusterpb.Route, rewrites bool) {
	target, exact := ingress.Annotations[rewriteTarget], p.PathType != nil && *p.PathType == networkingv1.PathTypeExact
	strips := map[string][]string{"/$2": {"(/|$)(.*)", "/()(.*)"}, "/$1": {"/(.*)", "/?(.*)"}}[target]
	if prefix, ok := cutPattern(p.Path, strips...); ok {
		return &clusterpb.Route{Path: prefix, StripPath: strings.Trim(prefix, "/") != ""}, true
	}
	var keeps []string
	switch {
	case exact:
	case target == "" && usesPatterns(ingress):
		keeps = []string{"/*", "/.*", "/(.*)", "/?(.*)", "(/|$)(.*)", "/()(.*)", "(/.*)?"}
	case target == "":
		keeps = []string{"/*"} // the wildcard of AWS's and Google's load balancers
	}
	if prefix, ok := cutPattern(p.Path, keeps...); ok {
		return &clusterpb.Route{Path: prefix}, true
	}
	// ingress-nginx does not rewrite a path that equals the target.
	return &clusterpb.Route{Path: p.Path, Exact: exact}, target == "" || target == cmp.Or(p.Path, "/")
}

// cutPattern removes one of the suffixes from a path, if the rest is not a pattern.
func cutPattern(path string, suffixes ...string) (prefix string, ok bool) {
	for _, suffix := range suffixes {
		if prefix, ok = strings.CutSuffix(path, suffix); ok && !strings.ContainsAny(prefix, patternCharacters) {
			return prefix, true
		}
	}
	return "", false
}

// usesPatterns reports whether ingress-nginx would read the paths of an Ingress as regular expressions.
func usesPatterns(ingress *networkingv1.Ingress) bool {
	return ingress.Annotations[rewriteTarget] != "" || ingress.Annotations[nginxPrefix+"use-regex"] == "true"
}

// appliesPatterns reports whether the routes of an Ingress do what rewrite-target and use-regex specify.
func appliesPatterns(ingress *networkingv1.Ingress) bool {
	return !slices.ContainsFunc(ingress.Spec.Rules, func(r networkingv1.IngressRule) bool {
		return r.HTTP != nil && slices.ContainsFunc(r.HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
			route, rewrites := parsePath(ingress, p)
			return !rewrites || strings.ContainsAny(route.GetPath(), patternCharacters)
		})
	})
}
