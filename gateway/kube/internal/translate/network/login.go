package network

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/route/htpasswd"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// The reasons for which a route serves nobody. They have an underscore, so no Service can have them as its name.
const (
	invalidAnnotation = "invalid_annotation"
	unusableSecret    = "unusable_secret"
	missingServer     = "missing_server"
)

var (
	// requestHost matches the start of a URL on the host of the request.
	requestHost = lazyregexp.New(`^(https?|\$scheme|\$pass_access_scheme)://\$(host|http_host|best_http_host)/`)
	// requestParameter matches the parameters of a sign-in URL that describe the request. The proxy adds rd itself.
	requestParameter = lazyregexp.New(`^(rd=.*\$(escaped_)?request_uri|rm=\$request_method)$`)
)

// closeRoute makes a route respond with 503, by naming an authentication server that cannot exist. The route still
// counts as authenticated, so its identity headers and the other spellings of its path stay protected.
func closeRoute(route *clusterpb.Route, namespace, reason string) {
	route.BasicAuth, route.Realm, route.ForwardAuth = "", "", "http://"+reason+"."+namespace+".svc/"
}

func loginOptions() []option {
	return []option{
		{nginxPrefix + "auth-type", login, func(s *settings, value string) error {
			if _, hasSecret := s.ingress.Annotations[nginxPrefix+"auth-secret"]; value != "basic" || !hasSecret {
				return errors.New("use basic, with auth-secret")
			}
			return nil
		}},
		{nginxPrefix + "auth-secret-type", login, func(s *settings, value string) error {
			if s.passwords.isMap = value == "auth-map"; !s.passwords.isMap && value != "auth-file" {
				return errors.New("use auth-file or auth-map")
			}
			return nil
		}},
		{nginxPrefix + "auth-secret", login, func(s *settings, value string) error {
			if s.nginx("auth-type") != "basic" {
				return errors.New("set auth-type to basic")
			}
			return setPasswords(s, value)
		}},
		{nginxPrefix + "auth-realm", tuning, func(s *settings, value string) error {
			if s.route.GetBasicAuth() != "" {
				s.route.Realm = value
			}
			return nil
		}},
		{nginxPrefix + "auth-url", login, setAuthURL},
		{nginxPrefix + "auth-method", login, func(_ *settings, value string) error {
			if value != http.MethodGet {
				return errors.New("use GET")
			}
			return nil
		}},
		{nginxPrefix + "auth-response-headers", login, setList("auth-headers")},
		{nginxPrefix + "auth-signin", login, setSignin},
	}
}

var errSecondLogin = errors.New("another annotation has a different login: remove one of them")

// passwordSource is a Secret with the users of basic authentication.
type passwordSource struct {
	secret string
	// isMap is set if the Secret has a key for each user. Otherwise its key "auth" is an htpasswd file.
	isMap bool
}

func setPasswords(s *settings, value string) (err error) {
	earlier := s.route.GetBasicAuth()
	s.passwords.secret, err = s.localName(value)
	s.route.BasicAuth = names.Passwords(s.namespace, s.passwords.secret, s.passwords.isMap)
	if s.route.GetForwardAuth() != "" || earlier != "" && earlier != s.route.GetBasicAuth() {
		return errSecondLogin
	}
	return err
}

// read returns the users as a secret in htpasswd format. Its errors contain no part of the Secret.
func (p passwordSource) read(secret *corev1.Secret, namespace string) (*clusterpb.DeclaredFile, error) {
	content, found := secret.Data["auth"]
	if p.isMap {
		content = nil
		for _, user := range slices.Sorted(maps.Keys(secret.Data)) {
			content = fmt.Appendf(content, "%s:%s\n", user, strings.TrimSpace(string(secret.Data[user])))
		}
	} else if !found {
		return nil, errors.New(`it has no key "auth"`)
	}
	if _, err := htpasswd.Parse(content); err != nil {
		return nil, err
	}
	name, labels := names.Passwords(namespace, p.secret, p.isMap), names.Labels(namespace, kinds.Secrets, p.secret)
	return &clusterpb.DeclaredFile{Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: name, Labels: labels}, Content: content}, nil
}

func setAuthURL(s *settings, value string) error {
	path := requestHost().ReplaceAllString(value, "/")
	u, err := url.Parse(path)
	switch {
	case s.route.GetForwardAuth() != "" && value == s.nginx("auth-url"): // both annotations have the same URL
		return nil
	case routeopt.Authenticates(s.route):
		return errSecondLogin
	case strings.Contains(path, "$"):
		return rejectVariables(path)
	case err != nil || u.Hostname() == "" && path == value || u.Host != "" && path != value || strings.ContainsAny(path, ` \`):
		return errors.New("use a URL such as http://SERVICE.NAMESPACE.svc:PORT/PATH or https://$host/oauth2/auth")
	case u.Host == "":
		s.authURL = u
		closeRoute(s.route, s.namespace, missingServer)
		return nil
	}
	// Complete the short names that a pod's DNS search path would resolve.
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	isOwnHost := slices.ContainsFunc(s.ingress.Spec.Rules, func(r networkingv1.IngressRule) bool { return r.Host == host })
	switch _, notAddress := netip.ParseAddr(host); {
	case notAddress == nil || host == "localhost" || isOwnHost && strings.Contains(host, "."):
	case !strings.Contains(host, "."):
		host += "." + s.namespace + ".svc"
	case strings.Count(host, ".") == 1 && u.Scheme == "http":
		host += ".svc"
	}
	u.Host = strings.Replace(u.Host, u.Hostname(), host, 1)
	s.route.ForwardAuth = u.String()
	if routeopt.AuthServer(s.route).Name == "" && slices.Contains([]string{"", "80", "443"}, u.Port()) {
		s.authURL = u
	}
	return nil
}

func setSignin(s *settings, value string) error {
	base, query, _ := strings.Cut(requestHost().ReplaceAllString(value, "/"), "?")
	query = strings.Join(slices.DeleteFunc(strings.Split(query, "&"), requestParameter.MatchString), "&")
	s.route.AuthSignin = strings.TrimSuffix(base+"?"+query, "?")
	return rejectVariables(s.route.GetAuthSignin())
}

// authServer returns the URL of a rule's authentication server, or "" if the server is missing. byHost has the
// namespace's rules.
//
// A URL on a host with a login must match a rule with a path of its own. If it fell through to "/", an application that
// responds with 200 to every path would approve every request.
func authServer(r rule, byHost map[string][]rule, set *objects.Set) string {
	u := *r.authURL
	rules := byHost[cmp.Or(u.Hostname(), r.route.GetHost())]
	server, found := bestMatch(rules, u.Path)
	if !found || server.route.GetPath() == "/" || routeopt.Authenticates(server.route) || server.route.GetRedirectTo() != "" {
		isOwnHost := u.Host == "" || r.route.GetHost() == spec.Wildcard(u.Hostname())
		if isOwnHost || slices.ContainsFunc(rules, func(other rule) bool { return routeopt.Authenticates(other.route) }) {
			return ""
		}
		return u.String()
	}
	port := servicePort(objects.Get[*corev1.Service](set, server.backend.Name), server.backend.Port)
	if port == nil {
		return ""
	}
	u.Scheme, u.Host = "http", fmt.Sprintf("%s.%s.svc:%d", server.backend.Name, set.Namespace, port.Port)
	if server.protocol(port) == clusterpb.Route_PROTOCOL_HTTPS {
		u.Scheme = "https"
	}
	u.Path = backendPath(server.route, u.Path)
	return u.String()
}

// backendPath returns the path that the pods receive for a path that matches a route.
func backendPath(route *clusterpb.Route, path string) string {
	to, keepsRest := strings.CutSuffix(route.GetRewriteTo(), "/*")
	if keepsRest || route.GetStripPath() {
		return cmp.Or(to+strings.TrimPrefix(path, strings.TrimSuffix(route.GetPath(), "/")), "/")
	}
	return cmp.Or(to, path)
}

// bestMatch returns the rule that serves a path.
func bestMatch(rules []rule, path string) (best rule, found bool) {
	for _, r := range rules {
		switch prefix := r.route.GetPath(); {
		case r.route.GetExact() && path == prefix:
			return r, true
		case r.route.GetExact() || len(prefix) <= len(best.route.GetPath()):
		case strings.HasPrefix(path+"/", strings.TrimSuffix(prefix, "/")+"/"):
			best, found = r, true
		}
	}
	return best, found
}
