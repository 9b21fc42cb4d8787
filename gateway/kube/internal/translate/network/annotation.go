package network

import (
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kubeaccess"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	ownPrefix     = "muster.ingress.kubernetes.io/"
	nginxPrefix   = "nginx.ingress.kubernetes.io/"
	rewriteTarget = nginxPrefix + "rewrite-target"
	ownProtocol   = ownPrefix + "protocol"
	nginxProtocol = nginxPrefix + "backend-protocol"
)

// options returns a route with the settings of an Ingress's annotations. Its TLS mode is unspecified unless an
// annotation selects one.
func options(ingress *networkingv1.Ingress, r *verdict.Report) *clusterpb.Route {
	route := &clusterpb.Route{}
	for _, key := range slices.Sorted(maps.Keys(ingress.Annotations)) {
		path, value := field.NewPath("metadata", "annotations").Key(key), ingress.Annotations[key]
		earlier := route.GetAllow()
		known, valid := setOption(route, key, value)
		switch {
		case known && valid != "":
			r.Reject(path, "use %s", valid)
		case len(earlier) > 0 && !slices.Equal(earlier, route.GetAllow()):
			r.Reject(path, "another annotation has a different allow list: remove one of them")
		case known, key == "kubernetes.io/ingress.class" && value == verdict.IngressClass:
		case (key == rewriteTarget || key == nginxPrefix+"use-regex") && onlyStripsPrefixes(ingress):
		case strings.HasPrefix(key, ownPrefix):
			r.Reject(path, "unknown annotation: use tls, redirect, sticky, allow, protocol or strip-path")
		case kubeaccess.IsDescriptive(key):
		default: // CheckRestrictions rejects it unless it is harmless or waived
			r.Warn(path, "ignored: it configures another ingress controller")
		}
	}
	return route
}

// strippedPrefix recognizes the patterns with which ingress-nginx removes a prefix from the path, and returns the prefix.
func strippedPrefix(ingress *networkingv1.Ingress, pattern string) (prefix string, ok bool) {
	for _, suffix := range map[string][]string{"/$2": {"(/|$)(.*)"}, "/$1": {"/(.*)", "/?(.*)"}}[ingress.Annotations[rewriteTarget]] {
		if prefix, ok = strings.CutSuffix(pattern, suffix); ok && !strings.ContainsAny(prefix, patternCharacters) {
			return prefix, true
		}
	}
	return "", false
}

// patternCharacters make a path a regular expression in ingress-nginx, if rewrite-target or use-regex is set.
const patternCharacters = "()[]{}|+*?^$\\"

// usesPatterns reports whether ingress-nginx would read the paths of an Ingress as regular expressions.
func usesPatterns(ingress *networkingv1.Ingress) bool {
	return ingress.Annotations[rewriteTarget] != "" || ingress.Annotations[nginxPrefix+"use-regex"] == "true"
}

func onlyStripsPrefixes(ingress *networkingv1.Ingress) bool {
	return !slices.ContainsFunc(ingress.Spec.Rules, func(r networkingv1.IngressRule) bool {
		return r.HTTP != nil && slices.ContainsFunc(r.HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
			_, ok := strippedPrefix(ingress, p.Path)
			return !ok
		})
	})
}

// setOption applies an annotation. If its value is invalid, valid describes the allowed values.
func setOption(route *clusterpb.Route, key, value string) (known bool, valid string) {
	ok, isTrue := value == "true" || value == "false", value == "true"
	valid = `"true" or "false"`
	switch key {
	case ownPrefix + "tls":
		route.Tls, ok = map[string]clusterpb.Route_Tls{"auto": clusterpb.Route_TLS_AUTO, "internal": clusterpb.Route_TLS_INTERNAL}[value]
		valid = "auto or internal"
	case ownPrefix + "redirect", nginxPrefix + "ssl-redirect":
		route.NoRedirect = !isTrue
	case ownPrefix + "sticky":
		route.Sticky = isTrue
	case nginxPrefix + "affinity":
		route.Sticky, ok, valid = true, value == "cookie", "cookie"
	case ownPrefix + "strip-path":
		route.StripPath = isTrue
	case ownPrefix + "allow", nginxPrefix + "whitelist-source-range", nginxPrefix + "allowlist-source-range":
		route.Allow, ok = prefixes(value)
		valid = "a comma-separated list of prefixes such as 192.0.2.0/24"
	case ownProtocol, nginxProtocol:
		route.Protocol, ok = protocols()[strings.ToLower(value)]
		valid = "http, https, h2c or grpc"
	default:
		return false, ""
	}
	if ok {
		valid = ""
	}
	return true, valid
}

// protocols maps the values of annotations and of a Service's appProtocol to the protocol between proxy and pods.
func protocols() map[string]clusterpb.Route_Protocol {
	const h2c, https = clusterpb.Route_PROTOCOL_H2C, clusterpb.Route_PROTOCOL_HTTPS
	return map[string]clusterpb.Route_Protocol{
		"http": clusterpb.Route_PROTOCOL_UNSPECIFIED, "h2c": h2c, "grpc": h2c, "kubernetes.io/h2c": h2c,
		"https": https, "grpcs": https, "kubernetes.io/wss": https,
	}
}

// usesCertManager reports whether an Ingress requests its certificate from cert-manager.
func usesCertManager(ingress *networkingv1.Ingress) bool {
	a := ingress.Annotations
	return a["cert-manager.io/issuer"] != "" || a["cert-manager.io/cluster-issuer"] != "" || a["kubernetes.io/tls-acme"] == "true"
}
