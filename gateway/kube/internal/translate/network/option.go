package network

import (
	"errors"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/kube/kubeaccess"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// settings are the translated annotations of an Ingress. They depend on no other object.
type settings struct {
	ingress   *networkingv1.Ingress
	namespace string
	// route has the fields that all routes of the Ingress share. Its TLS mode is unspecified unless an annotation selects
	// one.
	route *clusterpb.Route

	passwords passwordSource
	// authURL is set if the authentication server may be behind an Ingress. An empty host is the host of the request.
	authURL *url.URL
	// headers is the name of a ConfigMap with response headers.
	headers string
	// keepsURI is set if the redirect keeps the entire path, not only the part after the rule's path.
	keepsURI bool
	appRoot  string
	www      bool
	// hasProtocol is set if an annotation selects the protocol. The route cannot show that for HTTP, its zero value.
	hasProtocol bool
}

// option is an annotation that needs state format 4.
type option struct {
	key   string
	class optionClass
	apply func(s *settings, value string) error
}

// optionClass determines the result of an invalid value.
type optionClass int

const (
	// tuning: the routes lack the option, and the write causes a warning.
	tuning optionClass = iota
	// restricting: the routes lack the option. The write needs the waiver, unless the stored Ingress has the same value
	// and spec.
	restricting
	// login: the routes serve nobody.
	login
)

// allOptions returns the options in the order in which they apply. muster's own annotations come last.
func allOptions() []option { return slices.Concat(loginOptions(), nginxOptions(), ownOptions()) }

func ownOptions() (list []option) {
	for _, f := range routeopt.Fields(nil) {
		o := option{ownPrefix + f.Key, restricting, setKey(f.Key)}
		switch f.Key {
		case "basic-auth":
			o.class, o.apply = login, setPasswords
		case "forward-auth":
			o.class, o.apply = login, setAuthURL
		case "auth-headers":
			o.class, o.apply = login, setList(f.Key)
		case "cors":
			o.apply = setList(f.Key)
		case "request-header", "response-header":
			o.apply = setLines(f.Key)
		case "rate-limit":
			o.apply = func(s *settings, value string) error {
				s.route.RateBurst = 0
				return flags.SetRouteKey(s.route, f.Key, value)
			}
		case "redirect-to":
			o.apply = func(s *settings, value string) error {
				s.keepsURI, s.route.RedirectStatus = false, 0
				return flags.SetRouteKey(s.route, f.Key, value)
			}
		}
		list = append(list, o)
	}
	return list
}

// setKey returns a function that sets a key of --route.
func setKey(key string) func(*settings, string) error {
	return func(s *settings, value string) error { return flags.SetRouteKey(s.route, key, value) }
}

func setList(key string) func(*settings, string) error {
	return func(s *settings, value string) error {
		return flags.SetRouteKey(s.route, key, strings.Join(splitList(value), ";"))
	}
}

func setLines(key string) func(*settings, string) error {
	return func(s *settings, value string) (err error) {
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); line != "" {
				err = errors.Join(err, flags.SetRouteKey(s.route, key, line))
			}
		}
		return err
	}
}

func splitList(s string) []string { return strings.Fields(strings.ReplaceAll(s, ",", " ")) }

// nginx returns the value of one of ingress-nginx's annotations.
func (s *settings) nginx(name string) string {
	return strings.TrimSpace(s.ingress.Annotations[nginxPrefix+name])
}

// applyOptions applies the options that are valid for all rules, and reports the others.
func (s *settings) applyOptions(rules []rule, set *objects.Set, r *verdict.Report) {
	closed := false
	for _, o := range allOptions() {
		value, ok := s.ingress.Annotations[o.key]
		isOwn := strings.HasPrefix(o.key, ownPrefix)
		// Helm charts leave unused annotations empty. An unset variable must not turn authentication off, though.
		if value = strings.TrimSpace(value); !ok || value == "" && o.class != login && !isOwn {
			continue
		}
		next := *s
		next.route = proto.CloneOf(s.route)
		err := o.apply(&next, value)
		if err == nil {
			err = next.validate(rules)
		}
		if err == nil {
			*s = next
			continue
		}
		s.reportInvalid(o, err, set, r)
		closed = closed || o.class == login && !s.isWaived(o.key)
	}
	if closed {
		s.passwords, s.authURL = passwordSource{}, nil
		closeRoute(s.route, s.namespace, invalidAnnotation)
	}
}

func (s *settings) isWaived(key string) bool {
	return slices.Contains(splitList(s.ingress.Annotations[kubeaccess.Waiver]), key)
}

// reportInvalid rejects an option, unless it is harmless or waived, or an earlier release has stored it.
func (s *settings) reportInvalid(o option, err error, set *objects.Set, r *verdict.Report) {
	path, reason := annotationPath(o.key), errtext.Line(err)
	switch {
	case o.class == tuning, s.isWaived(o.key), o.class == restricting && s.isStored(o.key, set) && exposesSame(s.ingress, set.Stored(s.ingress)):
		r.Warn(path, "ignored: %s", reason)
	default:
		r.Reject(path, "%s; or list %q in the annotation %s to serve without it", reason, o.key, kubeaccess.Waiver)
	}
}

// isStored reports whether the stored Ingress has the same value for an annotation.
func (s *settings) isStored(key string, set *objects.Set) bool {
	old := objects.Get[*networkingv1.Ingress](set, s.ingress.Name)
	return old != nil && old.Annotations[key] == s.ingress.Annotations[key]
}

// validate checks the options. Only a redirect depends on the rule, because it may lead back to the rule.
func (s *settings) validate(rules []rule) error {
	if s.route.GetRedirectTo() == "" {
		return validateOptions(s.route)
	}
	for _, r := range rules {
		if validateRoute(r.route) != nil { // CheckIngress reports the host or path
			continue
		}
		if err := validateRoute(s.routeAt(r.route)); err != nil {
			return err
		}
	}
	return nil
}

// validateOptions checks a route that does not redirect, regardless of its host and path.
func validateOptions(route *clusterpb.Route) error {
	route = proto.CloneOf(route)
	route.Host, route.Path, route.Exact = spec.AnyHost, "", false
	if err := validateRoute(route); err != nil {
		return errors.New(strings.TrimPrefix(err.Error(), "route "+spec.RouteName(route)+": "))
	}
	return nil
}

// validateRoute checks a route without its TLS mode and port, which depend on other objects.
func validateRoute(route *clusterpb.Route) error {
	route = proto.CloneOf(route)
	route.Tls, route.Port = clusterpb.Route_TLS_OFF, 1
	return spec.ValidateRoutes([]*clusterpb.Route{route})
}

// routeAt returns the route for the host and path of a bare rule.
func (s *settings) routeAt(bare *clusterpb.Route) *clusterpb.Route {
	route := proto.CloneOf(s.route)
	proto.Merge(route, bare)
	if target, _ := routeopt.RedirectTarget(route); s.keepsURI {
		route.RedirectTo = target + strings.TrimSuffix(route.GetPath(), "/") + "/*"
	}
	return route
}

func annotationPath(key string) *field.Path { return field.NewPath("metadata", "annotations").Key(key) }

// HasOptions reports whether a route has a field that needs state format 4.
func HasOptions(route *clusterpb.Route) bool {
	return slices.ContainsFunc(routeopt.Fields(route), func(f routeopt.Field) bool { return len(f.Values) > 0 })
}
