package network

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// Routing is the translation of all Ingresses of a namespace.
type Routing struct {
	// Routes are keyed by the name of the Service that serves them.
	Routes map[string][]*clusterpb.Route
	// Certificates are the secrets that the routes use, by name.
	Certificates map[string]*clusterpb.DeclaredFile
	// Unserved has the names of the Services with a route that only restricts a path, because the Service or its port is
	// missing. Each maps to the names of the Ingresses of those routes.
	Unserved map[string][]string
}

// rule is one path of an Ingress. Its route has neither a port nor a certificate.
type rule struct {
	ingress string
	route   *clusterpb.Route
	backend *networkingv1.IngressServiceBackend
	path    *field.Path
	// fallback marks the rule of a defaultBackend, which yields to every other rule.
	fallback bool
	// hasProtocol is set if an annotation selects the protocol. The route cannot show that for HTTP, its zero value.
	hasProtocol bool
}

func rules(ingress *networkingv1.Ingress, r *verdict.Report) (list []rule) {
	base := options(ingress, r)
	hasProtocol := ingress.Annotations[ownProtocol] != "" || ingress.Annotations[nginxProtocol] != ""
	add := func(host, prefix string, exact bool, backend *networkingv1.IngressServiceBackend, path *field.Path, fallback bool) {
		route := proto.CloneOf(base)
		route.Host, route.Path, route.Exact = cmp.Or(host, spec.AnyHost), prefix, exact
		if stripped, ok := strippedPrefix(ingress, prefix); ok {
			route.Path, route.Exact, route.StripPath = stripped, false, true
		} else if usesPatterns(ingress) && strings.ContainsAny(prefix, patternCharacters) {
			r.Reject(path.Child("path"), "regular expressions are not supported: use a prefix, and %sstrip-path to remove it", ownPrefix)
		}
		route.Path = spec.RoutePath(route)
		list = append(list, rule{ingress.Name, route, backend, path, fallback, hasProtocol})
	}
	hosts := ingress.Spec.Rules
	if len(hosts) == 0 {
		hosts = []networkingv1.IngressRule{{}}
	}
	for i, host := range hosts {
		for j, p := range cmp.Or(host.HTTP, &networkingv1.HTTPIngressRuleValue{}).Paths {
			exact := p.PathType != nil && *p.PathType == networkingv1.PathTypeExact
			add(host.Host, p.Path, exact, p.Backend.Service, field.NewPath("spec", "rules").Index(i).Child("http", "paths").Index(j), false)
		}
		if backend := ingress.Spec.DefaultBackend; backend != nil {
			add(host.Host, "/", false, backend.Service, field.NewPath("spec", "defaultBackend"), true)
		}
	}
	return slices.DeleteFunc(list, func(r rule) bool { return r.backend == nil })
}

// CheckIngress checks an Ingress against the other objects of its namespace. It does not depend on which Services
// exist, so creating a Service later cannot fail because of the Ingress's paths.
func CheckIngress(ingress *networkingv1.Ingress, set *objects.Set, r *verdict.Report) {
	owners := make(map[string]string) // by route name
	for _, other := range objects.Select(set, func(other *networkingv1.Ingress) bool { return other.Name != ingress.Name }) {
		for _, taken := range rules(other, &verdict.Report{}) {
			if !taken.fallback {
				owners[spec.RouteName(taken.route)] = other.Name
			}
		}
	}
	for _, own := range rules(ingress, r) {
		route, name := own.route, spec.RouteName(own.route)
		// Use placeholders for validation, because the real TLS mode and port depend on other objects.
		route.Tls, route.Port = clusterpb.Route_TLS_OFF, 1
		r.Check(own.path, spec.ValidateRoutes([]*clusterpb.Route{route}))
		if svc := objects.Get[*corev1.Service](set, own.backend.Name); svc != nil && servicePort(svc, own.backend.Port) == nil {
			r.Warn(own.path, "is not served: the Service %s has no such TCP port, or has type ExternalName", svc.Name)
		}
		switch owner, taken := owners[name]; {
		case own.fallback:
		case !taken:
			owners[name] = ingress.Name
		case owner == ingress.Name:
			r.Warn(own.path, "ignored: an earlier rule has the same host and path")
		default:
			r.Reject(own.path, "the Ingress %s already serves %s", owner, name)
		}
	}
	for i, entry := range ingress.Spec.TLS {
		if entry.SecretName != "" && !usesCertManager(ingress) && keyPair(set, entry.SecretName) == nil {
			r.Warn(field.NewPath("spec", "tls").Index(i).Child("secretName"),
				"until the Secret %s has a certificate and its key, the certificate comes from the cluster's internal CA%s", entry.SecretName, defectOf(set, entry.SecretName))
		}
	}
}

// servicePort returns the port that a backend refers to, or nil. svc may be nil.
func servicePort(svc *corev1.Service, ref networkingv1.ServiceBackendPort) *corev1.ServicePort {
	if svc == nil {
		return nil
	}
	i := slices.IndexFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool {
		return podspec.Protocol(p.Protocol) == clusterpb.Port_PROTOCOL_TCP && (p.Port == ref.Number || ref.Name != "" && p.Name == ref.Name)
	})
	if i < 0 || svc.Spec.Type == corev1.ServiceTypeExternalName {
		return nil
	}
	return &svc.Spec.Ports[i]
}

// Route translates the Ingresses of a namespace. A path is not served while its Service or port is missing. If
// it has an allow list, it still gets a route, because its requests would otherwise match a shorter, open path.
func Route(set *objects.Set) *Routing {
	out := &Routing{
		Routes: make(map[string][]*clusterpb.Route), Certificates: make(map[string]*clusterpb.DeclaredFile), Unserved: make(map[string][]string),
	}
	var all, fallbacks []rule
	sources := make(map[string]certificateSource) // by host; a host has one certificate
	for _, ingress := range objects.List[*networkingv1.Ingress](set) {
		for _, r := range rules(ingress, &verdict.Report{}) {
			if host := r.route.GetHost(); sources[host].mode == clusterpb.Route_TLS_UNSPECIFIED {
				sources[host] = certificate(ingress, r.route, set)
			}
			if r.fallback {
				fallbacks = append(fallbacks, r)
			} else {
				all = append(all, r)
			}
		}
	}
	taken := make(map[string]bool)
	for _, r := range append(all, fallbacks...) {
		name, svc := spec.RouteName(r.route), objects.Get[*corev1.Service](set, r.backend.Name)
		if taken[name] {
			continue
		}
		taken[name] = true
		out.add(r, svc, sources[r.route.GetHost()])
	}
	return out
}

func (out *Routing) add(r rule, svc *corev1.Service, source certificateSource) {
	p, route := servicePort(svc, r.backend.Port), r.route
	if p == nil {
		if len(route.GetAllow()) == 0 {
			return
		}
		p = &corev1.ServicePort{Port: unusedPort(svc, r.backend.Port.Number)}
		out.Unserved[r.backend.Name] = append(out.Unserved[r.backend.Name], r.ingress)
	}
	route.Port, route.Tls = uint32(p.Port), cmp.Or(source.mode, clusterpb.Route_TLS_OFF)
	if p.AppProtocol != nil && !r.hasProtocol {
		route.Protocol = protocols()[strings.ToLower(*p.AppProtocol)]
	}
	if source.secret != nil {
		route.Secret = source.secret.GetSpec().GetName()
		out.Certificates[route.GetSecret()] = source.secret
	}
	out.Routes[r.backend.Name] = append(out.Routes[r.backend.Name], route)
}

// unusedPort returns a port for which a Service has no endpoints. preferred is 0 if the backend names its port.
func unusedPort(svc *corev1.Service, preferred int32) int32 {
	number := max(preferred, 1)
	for servicePort(svc, networkingv1.ServiceBackendPort{Number: number}) != nil {
		number++
	}
	return number
}

// certificateSource is the origin of a host's certificate. The zero value means plain HTTP.
type certificateSource struct {
	mode   clusterpb.Route_Tls
	secret *clusterpb.DeclaredFile
}

// certificate returns the source that an Ingress specifies for the host of a route.
func certificate(ingress *networkingv1.Ingress, route *clusterpb.Route, set *objects.Set) certificateSource {
	host, mode := route.GetHost(), route.GetTls()
	// The order of precedence is: an entry for the host itself, a wildcard, an entry without hosts.
	i := -1
	for _, match := range []string{host, spec.Wildcard(host), ""} {
		if i < 0 {
			i = slices.IndexFunc(ingress.Spec.TLS, func(e networkingv1.IngressTLS) bool {
				return slices.Contains(e.Hosts, match) || match == "" && len(e.Hosts) == 0
			})
		}
	}
	if i >= 0 && mode == clusterpb.Route_TLS_UNSPECIFIED {
		name := ingress.Spec.TLS[i].SecretName
		switch secret := keyPair(set, name); {
		case name == "", usesCertManager(ingress):
			// Ignore any Secret that cert-manager once issued, because nothing would renew it.
			mode = clusterpb.Route_TLS_AUTO
		case secret != nil:
			return certificateSource{clusterpb.Route_TLS_SECRET, secret}
		default:
			// The user may be about to apply the Secret, so use an internal certificate and do not order a public one.
			mode = clusterpb.Route_TLS_INTERNAL
		}
	}
	if mode == clusterpb.Route_TLS_AUTO && (host == spec.AnyHost || strings.HasPrefix(host, "*") && !set.OrdersWildcards) {
		// Use an internal certificate, because ACME needs a DNS challenge for a wildcard.
		mode = clusterpb.Route_TLS_INTERNAL
	}
	return certificateSource{mode: mode}
}

// keyPair returns the certificate chain and key of a Secret as one secret, or nil if they are missing or invalid.
func keyPair(set *objects.Set, name string) *clusterpb.DeclaredFile {
	secret := objects.Get[*corev1.Secret](set, name)
	if secret == nil {
		return nil
	}
	content := keyPairContent(secret)
	if _, err := spec.ParseKeyPair(content); err != nil {
		return nil
	}
	return &clusterpb.DeclaredFile{
		Spec:    &clusterpb.FileSpec{Kind: file.Secret, Name: names.Certificate(set.Namespace, name), Labels: names.Labels(set.Namespace, kinds.Secrets, name)},
		Content: content,
	}
}
