package server

import (
	"context"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/api/feature"
)

// janitorInterval is the time between searches for due writes.
const janitorInterval = 2 * time.Second

// janitor makes the writes that no request triggers.
type janitor struct{ *Server }

// run performs the writes that no user requests, as root. It runs on every manager that serves the API. That is safe,
// because a write fails if the state has changed since the write was planned.
func (s janitor) run(ctx context.Context) {
	ticks := time.Tick(janitorInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wakeJanitor:
			s.commitDue(ctx)
			continue
		case <-ticks:
		}
		s.deleteUnused(ctx)
		s.deleteTerminatingNamespaces(ctx)
		s.expireEvents(ctx)
		s.deleteEvicted(ctx)
		s.deleteOldJobs(ctx)
		for _, key := range s.setsWithoutClaims() {
			s.report(ctx, "create the claims of a StatefulSet", key, s.createClaims(ctx, key))
		}
		s.commitDue(ctx)
	}
}

func (s janitor) report(ctx context.Context, action string, key view.Key, err error) {
	if err != nil && !apierrors.IsNotFound(err) && statusOf(err).Code != http.StatusConflict && !isUnavailable(err) && ctx.Err() == nil {
		s.log.Warn("a background write failed", "action", action, "namespace", key.Namespace, "name", key.Name, "error", err)
	}
}

func keyOf(obj kinds.Object) view.Key {
	return view.Key{Resource: kinds.Of(obj).Plural, Namespace: obj.GetNamespace(), Name: obj.GetName()}
}

// commitDue commits the writes of [translate.Due], [translate.Outdated] and [translate.OutdatedServices].
func (s janitor) commitDue(ctx context.Context) {
	s.commitEach(ctx, func(state cache.Snapshot) []translate.Write {
		due := translate.Due(state.State)
		if feature.KubernetesWrites.At(state.Format) {
			due = append(due, translate.Outdated(state.State)...)
		}
		if feature.TrafficDistribution.At(state.Format) {
			due = append(due, translate.OutdatedServices(state.State, state.Balancer)...)
		}
		return due
	}, func(key view.Key, err error) { s.report(ctx, "update "+key.Resource, key, err) })
}

// commitEach commits the writes that list returns, and calls list again after each. It tries each object once, so that a
// failure delays no other object.
func (s *Server) commitEach(ctx context.Context, list func(cache.Snapshot) []translate.Write, report func(view.Key, error)) {
	tried := make(map[view.Key]bool)
	for {
		t := &transaction{server: s, warn: func(...string) {}}
		var due []translate.Write
		s.cache.Read(func(state cache.Snapshot) { t.index, due = state.Index, list(state) })
		i := slices.IndexFunc(due, func(w translate.Write) bool { return !tried[keyOf(w.Object)] })
		if i < 0 {
			return
		}
		t.key = keyOf(due[i].Object)
		tried[t.key] = true
		_, err := t.commit(ctx, due[i])
		report(t.key, err)
	}
}

func (s janitor) deleteEvicted(ctx context.Context) {
	var pods []kinds.Object
	s.cache.Read(func(state cache.Snapshot) { pods = state.EvictedPods() })
	for _, pod := range pods {
		s.deleteObject(ctx, "delete an evicted pod", pod)
	}
}

// deleteObject deletes obj, unless another object has taken its name.
func (s janitor) deleteObject(ctx context.Context, action string, obj kinds.Object) {
	options := metav1.NewPreconditionDeleteOptions(string(obj.GetUID()))
	s.report(ctx, action, keyOf(obj), s.newDeletion(keyOf(obj), options, func(...string) {}).execute(ctx))
}

func (s janitor) setsWithoutClaims() (keys []view.Key) {
	s.cache.Read(func(state cache.Snapshot) { keys = state.SetsWithoutClaims() })
	return keys
}

// createClaims writes a StatefulSet again without changing it. Translating that write creates the missing claims.
func (s janitor) createClaims(ctx context.Context, key view.Key) error {
	resource, _ := kinds.ByPlural(key.Resource)
	t := &transaction{server: s.Server, resource: apiResource{Resource: resource}, key: key, warn: func(...string) {}}
	return t.run(ctx, func() error {
		if t.live == nil || !slices.Contains(s.setsWithoutClaims(), key) {
			return nil
		}
		_, err := t.commit(ctx, translate.Write{Object: t.document(t.live)})
		return err
	})
}
