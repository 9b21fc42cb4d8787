// Package routes checks that new routes can get a certificate, and reports the state of routes to users. The state
// machine detects conflicts between routes, and package certificates obtains the certificates.
package routes

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Check rejects a change if a route's certificate source cannot provide the certificate, or if its authentication
// cannot work. These rules are not part of the state machine, because the parsers and the list of domains may change
// between versions. after is nil if the state machine rejects the change, in which case the write reports that error.
func Check(st, after *state.State, change *raftpb.Change) error {
	if err := checkDashboard(st, change.GetPutClusterSpec().GetSpec().GetDashboardRoute()); err != nil {
		return err
	}
	if change.GetPutClusterSpec().GetSpec().GetApiOverHttps() && !feature.APIOverHTTPS.In(st.Cluster()) {
		return feature.APIOverHTTPS.Require(st.Cluster(), "the API over HTTPS")
	}
	routes := writtenRoutes(st, change)
	logins := writtenLogins(st, change)
	if err := checkACME(st, after, change); err != nil || after == nil || len(routes)+len(logins) == 0 {
		return err
	}
	leaves := make(map[string]*x509.Certificate)
	for _, r := range routes {
		h, _ := after.Host(r.GetRoute().GetHost())
		if err := cmp.Or(checkSource(after, h, r.GetBalancer(), leaves), checkValidity(st, after, r, time.Now())); err != nil {
			return fmt.Errorf("route %s: %w: %w", spec.RouteName(r.GetRoute()), err, errdefs.ErrInvalidArgument)
		}
	}
	return checkLogins(after, logins)
}

// checkDashboard rejects a new or changed route for the dashboard if it would have no backend. r may be nil.
func checkDashboard(st *state.State, r *clusterpb.Route) error {
	if r == nil || proto.Equal(r, st.Cluster().GetSpec().GetDashboardRoute()) {
		return nil
	}
	if err := feature.DashboardRoute.Require(st.Cluster(), "a route for the dashboard"); err != nil {
		return err
	}
	if problem := dashroute.Problem(st.Nodes(), r); problem != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(problem + ". " + dashroute.Remedy)
	}
	return nil
}

// writtenRoutes returns the routes that a change affects: either the certificate source of the route's host changes, or
// the route's secret is written.
func writtenRoutes(st *state.State, change *raftpb.Change) (routes []*clusterpb.HostRoute) {
	add := func(declared []*clusterpb.Route, balancer bool) {
		for _, r := range declared {
			h, _ := st.Host(r.GetHost())
			if old := state.Secured(h); spec.RouteTLS(r) != clusterpb.Route_TLS_OFF && (old == nil || spec.RouteSource(old) != spec.RouteSource(r)) {
				routes = append(routes, &clusterpb.HostRoute{Route: r, Balancer: balancer})
			}
		}
	}
	if r := change.GetPutClusterSpec().GetSpec().GetDashboardRoute(); r != nil {
		add([]*clusterpb.Route{r}, false)
	}
	set := change.GetChangeStack()
	for _, p := range append(slices.Clip(set.GetServices()), change.GetPutService()) {
		add(p.GetSpec().GetRoutes(), false)
	}
	for _, p := range set.GetBalancers() {
		add(p.GetSpec().GetRoutes(), true)
	}
	for _, p := range append(slices.Clip(set.GetFiles()), change.GetPutFile()) {
		f, _ := st.File(p.GetId())
		routes = append(routes, slices.DeleteFunc(state.RoutesWith(st, f), func(r *clusterpb.HostRoute) bool { return r.GetRoute().GetSecret() != f.GetSpec().GetName() })...)
	}
	return routes
}

// checkSource checks the source of a host's certificate. As in Kubernetes, the secret of a balancer's route may be for
// another host. The "leaves" argument caches each secret's leaf certificate, by secret name.
func checkSource(st *state.State, h *clusterpb.Host, balancer bool, leaves map[string]*x509.Certificate) (err error) {
	source := state.Secured(h)
	name := source.GetSecret()
	switch {
	case source == nil:
		return nil
	case spec.RouteTLS(source) == clusterpb.Route_TLS_AUTO:
		return cmp.Or(checkWildcard(st, h.GetId()), checkPublic(st, h.GetId()))
	case name == "":
		return nil
	case leaves[name] == nil:
		if leaves[name], err = parseSecret(st, name); err != nil {
			return err
		}
	}
	if !balancer && !covers(leaves[name], h.GetId()) {
		return fmt.Errorf("the certificate in secret %s is valid for %s", name, namesOf(leaves[name]))
	}
	return nil
}

func checkPublic(st *state.State, host string) error {
	if routeopt.IsPrivateHost(host) && spec.ACMEDirectory(st.Cluster().GetSpec()) == spec.DefaultACMEDirectory {
		return fmt.Errorf("no public CA issues a certificate for %s; use tls=internal, tls=SECRET or tls=off, or a private CA (swarm update --acme-directory)", host)
	}
	return nil
}

// readSecret returns the content of a secret, unless only tasks can read it.
func readSecret(st *state.State, name string) ([]byte, error) {
	f, _ := st.FileByName(file.Secret, name)
	if f.GetSpec().GetDriver() != "" || f.GetSpec().GetTemplate() {
		return nil, fmt.Errorf("secret %s has a driver or is a template, so only tasks can read it", name)
	}
	return state.RouteSecret(st, name), nil
}

func parseSecret(st *state.State, name string) (*x509.Certificate, error) {
	content, err := readSecret(st, name)
	if err != nil {
		return nil, err
	}
	leaf, err := spec.ParseKeyPair(content)
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", name, err)
	}
	return leaf, nil
}

// covers reports whether a certificate is valid for a host. For a wildcard host, the certificate only has to be valid
// for one matching host.
func covers(leaf *x509.Certificate, host string) bool {
	return host == spec.AnyHost || slices.ContainsFunc(leaf.DNSNames, func(name string) bool {
		name = strings.ToLower(name)
		return name == host || name == spec.Wildcard(host) || spec.Wildcard(name) == host
	})
}

func namesOf(leaf *x509.Certificate) string {
	if len(leaf.DNSNames) == 0 {
		return "no host: it has no subject alternative name"
	}
	return text.Clean(text.List(leaf.DNSNames, 3), maxNames)
}

// maxNames limits the length of a certificate's list of names in an error message, in bytes.
const maxNames = 512
