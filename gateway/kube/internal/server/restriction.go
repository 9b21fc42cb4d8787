package server

import (
	"context"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/wait"
)

// restoreRestrictions adds the routes with an allow list that an earlier release omitted. It checks each Ingress once.
func (s janitor) restoreRestrictions(ctx context.Context) {
	for wait.Sleep(ctx, janitorInterval) {
		if _, err := s.catchUp(ctx); err == nil && s.rewriteIngresses(ctx) {
			return
		}
	}
}

// rewriteIngresses writes the Ingresses with missing routes again. It returns false if the cluster is unavailable.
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
			s.cache.Read(func(state cache.Snapshot) { needed = needed && network.LacksRestrictedRoute(ingress, state.Balancer) })
			if needed {
				_, err = t.commit(ctx, translate.Write{Object: ingress})
			}
			return err
		})
		if isUnavailable(err) || ctx.Err() != nil {
			return false
		}
		if err != nil {
			s.log.Warn("cannot restrict a path that has no backend", "namespace", key.Namespace, "ingress", key.Name, "error", err)
		}
	}
	return true
}
