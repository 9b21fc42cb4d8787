package server

import (
	"context"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// restoreRestrictions adds the routes with an allow list that an earlier release omitted, and the options that it
// ignored. It checks each Ingress once, and once more if the cluster's upgrade is finalized later.
func (s janitor) restoreRestrictions(ctx context.Context) {
	for checked := false; wait.Sleep(ctx, janitorInterval); {
		var finalized bool
		s.cache.Read(func(state cache.Snapshot) { finalized = state.HasRouteOptions() })
		if checked && !finalized {
			continue
		}
		if _, err := s.catchUp(ctx); err == nil && s.rewriteIngresses(ctx) {
			if checked = true; finalized {
				return
			}
		}
	}
}

// updateRoutes commits the [translate.RouteUpdate] of the transaction's Ingress, if it has one.
func (s janitor) updateRoutes(ctx context.Context, t *transaction) error {
	var update *translate.RouteUpdate
	if ingress, ok := t.stored.(*networkingv1.Ingress); ok {
		s.cache.Read(func(state cache.Snapshot) { update = translate.OutdatedRoutes(state.State, ingress, state.Balancer) })
	}
	if update == nil {
		return nil
	}
	// The cache lacks the routes of services.
	views, err := client.ListRoutes(ctx, controlpb.NewRouteServiceClient(s.daemon))
	if err != nil {
		return err
	}
	var routes []*clusterpb.HostRoute
	for _, v := range views {
		routes = append(routes, v.GetRoute())
	}
	if write, ok := update.Write(routes); ok {
		_, err = t.commit(ctx, write)
	}
	return err
}

// rewriteIngresses writes the Ingresses with outdated routes again. It returns false if the cluster is unavailable.
func (s janitor) rewriteIngresses(ctx context.Context) bool {
	resource, _ := kinds.ByPlural(kinds.Ingresses)
	query, _ := cache.NewQuery(resource, "", nil, nil) // only a selector can be invalid
	entries, _, _ := s.cache.List(query, 0)            // the latest version is always available
	for _, entry := range entries {
		key := view.Key{Resource: kinds.Ingresses}
		key.Namespace, key.Name = entry.Name()
		t := &transaction{server: s.Server, resource: apiResource{Resource: resource}, key: key, warn: func(...string) {}}
		err := t.run(ctx, func() error { return s.updateRoutes(ctx, t) })
		if isUnavailable(err) || ctx.Err() != nil {
			return false
		}
		if err != nil {
			s.log.Warn("cannot update the routes of an ingress", "namespace", key.Namespace, "ingress", key.Name, "error", err)
		}
	}
	return true
}
