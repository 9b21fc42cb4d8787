package routeopt

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// OwnerName returns the name of a route's service, or STACK/NAME for a balancer.
func OwnerName(r *clusterpb.HostRoute) string {
	if r.GetBalancer() {
		return r.GetStack() + "/" + r.GetOwnerName()
	}
	return r.GetOwnerName()
}

// Logins returns the keys of a route's authentication options.
func Logins(r *clusterpb.Route) (keys []string) {
	if r.GetBasicAuth() != "" {
		keys = append(keys, "basic-auth")
	}
	if r.GetForwardAuth() != "" {
		keys = append(keys, "forward-auth")
	}
	return keys
}

// Gates returns the keys of the options that keep requests from a route's tasks: logins, an allow list and a redirect.
func Gates(r *clusterpb.Route) []string {
	keys := Logins(r)
	if len(r.GetAllow()) > 0 {
		keys = append(keys, "allow")
	}
	if r.GetRedirectTo() != "" {
		keys = append(keys, "redirect-to")
	}
	return keys
}
