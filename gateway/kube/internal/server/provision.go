package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/access"
)

// identifyAuthor records whether an admin writes a claim or a StatefulSet.
func (t *transaction) identifyAuthor(ctx context.Context) error {
	if t.key.Resource != kinds.PersistentVolumeClaims && t.key.Resource != kinds.StatefulSets {
		return nil
	}
	caller, err := t.server.whoAmI(ctx)
	t.byAdmin = err == nil && access.CheckAdmin(caller.GetUser(), "a claim for a PersistentVolume") == nil
	return err
}

// late returns the value for [translate.Write.Late].
func (t *transaction) late(stateFormat uint32) binding.Late {
	switch {
	case !feature.LateBinding.At(stateFormat): // an older leader would schedule the pods of an unprovisioned claim
		return binding.Never
	case t.byAdmin:
		return binding.Matching
	}
	return binding.Named
}

// bindLate commits [translate.LateBindings] before the response to a write of a PersistentVolume or StorageClass. The
// client's next workload then finds its claim waiting for the volume, and a rejection reaches the client as a warning.
func (s *Server) bindLate(ctx context.Context, warn func(...string)) {
	writes := func(state cache.Snapshot) []translate.Write { return translate.LateBindings(state.State) }
	s.commitEach(ctx, writes, func(key view.Key, err error) {
		if err != nil && statusOf(err).Code != http.StatusConflict { // the janitor retries
			warn(fmt.Sprintf("the claim %s/%s is not bound, and its pods wait: %s", key.Namespace, key.Name, statusOf(err).Message))
		}
	})
}

// provisionClaims provisions each claim that was needed in two successive passes. The delay lets a PersistentVolume take
// a claim although the manifest lists a pod between the two.
func (s janitor) provisionClaims(ctx context.Context) {
	var earlier map[types.UID]bool
	for wait.Sleep(ctx, janitorInterval) {
		if len(earlier) > 0 {
			s.provision(ctx, earlier)
		}
		earlier = make(map[types.UID]bool)
		s.cache.Read(func(state cache.Snapshot) {
			for _, claim := range state.NeededClaims() {
				earlier[claim.UID] = true
			}
		})
	}
}

// provision provisions those of the given claims that are still needed.
func (s janitor) provision(ctx context.Context, claims map[types.UID]bool) {
	// A concurrent write of a PersistentVolume would neither get its claim nor warn.
	unlock, err := s.lockStack(ctx, "")
	if err != nil {
		return
	}
	defer unlock()
	s.commitEach(ctx, func(state cache.Snapshot) []translate.Write {
		isNew := func(c *corev1.PersistentVolumeClaim) bool { return !claims[c.UID] }
		return translate.Provisions(state.State, slices.DeleteFunc(state.NeededClaims(), isNew))
	}, func(key view.Key, err error) { s.report(ctx, "provision a claim", key, err) })
}
