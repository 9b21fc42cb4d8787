// Package routeopt interprets the options of HTTP routes: authentication, headers, redirects and limits. The managers,
// the proxy and the converters share these rules.
package routeopt

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// privateDomains are the top-level domains that are reserved, or withheld from delegation because intranets use them.
const privateDomains = "alt arpa corp example home internal intranet invalid lan local localdomain localhost private test"

// IsPrivateHost reports whether no public CA issues a certificate for a host name.
func IsPrivateHost(host string) bool {
	dot := strings.LastIndex(host, ".")
	return dot < 0 || slices.Contains(strings.Fields(privateDomains), host[dot+1:])
}

// Secrets returns the names of the secrets that a route uses.
func Secrets(r *clusterpb.Route) []string {
	return slices.DeleteFunc([]string{r.GetSecret(), r.GetBasicAuth()}, func(name string) bool { return name == "" })
}

// Authenticates reports whether a route serves only authenticated clients.
func Authenticates(r *clusterpb.Route) bool {
	return r.GetBasicAuth() != "" || r.GetForwardAuth() != ""
}

// LostLogin returns a route of now whose authentication is missing from next, or nil.
func LostLogin(now, next []*clusterpb.Route) *clusterpb.Route {
	for _, r := range now {
		keeps := func(other *clusterpb.Route) bool {
			samePath := strings.TrimRight(other.GetPath(), "/") == strings.TrimRight(r.GetPath(), "/")
			return other.GetHost() == r.GetHost() && samePath && other.GetExact() == r.GetExact() && Authenticates(other)
		}
		if Authenticates(r) && !slices.ContainsFunc(next, keeps) {
			return r
		}
	}
	return nil
}

// Server is a forward authentication server in the cluster.
type Server struct {
	// Name is the name of a service, or NAMESPACE/NAME for a Kubernetes Service. It is empty if there is no such server.
	Name string
	Port uint32
	TLS  bool
}

// AuthServer returns the service that authenticates a route's requests. In the URL of forward-auth, a host without a dot
// is a service, NAME.NAMESPACE.svc is a Kubernetes Service, and every other host is outside the cluster.
func AuthServer(r *clusterpb.Route) Server {
	if r.GetForwardAuth() == "" {
		return Server{}
	}
	u, err := url.Parse(r.GetForwardAuth())
	if err != nil {
		return Server{}
	}
	s := Server{Name: u.Hostname(), Port: 80, TLS: u.Scheme == "https"}
	if s.TLS {
		s.Port = 443
	}
	if n, err := strconv.ParseUint(u.Port(), 10, 16); err == nil {
		s.Port = uint32(n)
	}
	labels := strings.Split(strings.TrimSuffix(strings.TrimSuffix(s.Name, "."), "."+kubename.Domain), ".")
	switch {
	case len(labels) == 3 && labels[2] == "svc":
		s.Name = labels[1] + "/" + labels[0]
	case strings.ContainsAny(s.Name, ".:"):
		return Server{}
	}
	return s
}

// IsHostLocal reports whether an address belongs to a node itself or to its link, as a cloud's metadata service does. The
// proxy relays the responses of authentication servers, so it never sends their requests to such an address.
func IsHostLocal(a netip.Addr) bool {
	return !a.Unmap().IsGlobalUnicast()
}

// IdentityHeaders returns the headers in which the authentication servers of some routes identify the user. It omits
// credentials, which clients must be able to send to the routes without authentication.
func IdentityHeaders(routes []*clusterpb.Route) (names []string) {
	for _, r := range routes {
		for _, name := range r.GetAuthHeaders() {
			if name = http.CanonicalHeaderKey(name); name != "Authorization" && name != "Cookie" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Header splits "NAME: VALUE". An empty value removes the header.
func Header(line string) (name, value string) {
	name, value, _ = strings.Cut(line, ":")
	return name, strings.TrimSpace(value)
}

// RedirectTarget returns the target of a route's redirect. If keepsPath is set, the rest of the request's path and its
// query follow the target.
func RedirectTarget(r *clusterpb.Route) (target string, keepsPath bool) {
	return strings.CutSuffix(r.GetRedirectTo(), "/*")
}

// RedirectStatus returns the status of a route's redirect. The default preserves the method and the body.
func RedirectStatus(r *clusterpb.Route) int {
	return cmp.Or(int(r.GetRedirectStatus()), http.StatusPermanentRedirect)
}
