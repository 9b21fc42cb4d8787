package server

import (
	"context"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/wait"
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

// isOutdated reports whether the stored routes of an Ingress lack a restriction or an option.
func isOutdated(ingress *networkingv1.Ingress, state cache.Snapshot) bool {
	set := func() *objects.Set { return translate.Objects(state.State, ingress.Namespace) }
	return network.LacksRestrictedRoute(ingress, state.Balancer) || state.HasRouteOptions() && network.LacksOptions(ingress, set, state.Balancer)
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
		err := t.run(ctx, func() (err error) {
			ingress, needed := t.stored.(*networkingv1.Ingress)
			s.cache.Read(func(state cache.Snapshot) { needed = needed && isOutdated(ingress, state) })
			if needed {
				_, err = t.commit(ctx, translate.Write{Object: ingress})
			}
			return err
		})
		if isUnavailable(err) || ctx.Err() != nil {
			return false
		}
		if err != nil {
			s.log.Warn("cannot update the routes of an ingress", "namespace", key.Namespace, "ingress", key.Name, "error", err)
		}
	}
	return true
}
