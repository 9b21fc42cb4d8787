package routes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/route/htpasswd"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// writtenLogins returns the routes whose authentication a change sets, or whose htpasswd file it writes.
func writtenLogins(st *state.State, change *raftpb.Change) (routes []*clusterpb.Route) {
	set := change.GetChangeStack()
	for _, p := range append(slices.Clip(set.GetServices()), change.GetPutService()) {
		routes = append(routes, p.GetSpec().GetRoutes()...)
	}
	for _, p := range set.GetBalancers() {
		routes = append(routes, p.GetSpec().GetRoutes()...)
	}
	routes = slices.DeleteFunc(routes, func(r *clusterpb.Route) bool {
		h, _ := st.Host(r.GetHost())
		return !routeopt.Authenticates(r) || slices.ContainsFunc(h.GetRoutes(), func(old *clusterpb.HostRoute) bool {
			return old.GetRoute().GetBasicAuth() == r.GetBasicAuth() && old.GetRoute().GetForwardAuth() == r.GetForwardAuth()
		})
	})
	for _, p := range append(slices.Clip(set.GetFiles()), change.GetPutFile()) {
		f, _ := st.File(p.GetId())
		for _, r := range state.RoutesWith(st, f) {
			if r.GetRoute().GetBasicAuth() == f.GetSpec().GetName() {
				routes = append(routes, r.GetRoute())
			}
		}
	}
	return routes
}

// checkLogins rejects routes at which nobody could log in. st is the state after the change.
func checkLogins(st *state.State, routes []*clusterpb.Route) error {
	checked := make(map[[2]string]bool)
	for _, r := range routes {
		key := [2]string{r.GetBasicAuth(), r.GetForwardAuth()}
		if checked[key] {
			continue
		}
		checked[key] = true
		if err := checkLogin(st, r); err != nil {
			return fmt.Errorf("route %s: %w: %w", spec.RouteName(r), err, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

func checkLogin(st *state.State, r *clusterpb.Route) error {
	// As in Kubernetes, an Ingress may precede the Services that it names.
	if name := routeopt.AuthServer(r).Name; name != "" && !strings.Contains(name, "/") && state.AuthServer(st, r) == nil {
		return fmt.Errorf("forward-auth: there is no service %s", name)
	}
	name := r.GetBasicAuth()
	if _, ok := st.FileByName(file.Secret, name); !ok {
		return nil
	}
	content, err := readSecret(st, name)
	if err != nil {
		return err
	}
	if _, err := htpasswd.Parse(content); err != nil {
		return fmt.Errorf("secret %s is not an htpasswd file: %w", name, err)
	}
	return nil
}
