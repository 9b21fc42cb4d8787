package server

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

const (
	// eventTTL is how long a stored Event remains after its last write.
	eventTTL = time.Hour
	// maxExpiries limits the Events that one pass of the janitor deletes, so that its other work is not delayed.
	maxExpiries = 100
)

// isVolatile reports whether the object changes often and translates to nothing.
func (t *transaction) isVolatile() bool {
	return t.key.Resource == kinds.Leases || t.key.Resource == kinds.Events
}

// commitVolatile is [transaction.commit] for a Lease or an Event. It conflicts only with writes of the same object.
func (t *transaction) commitVolatile(ctx context.Context, write translate.Write) (entry *cache.Entry, err error) {
	if t.live != nil && t.stored == nil {
		return nil, newStatus(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, "this event is read-only: muster computes it")
	}
	d := &clusterpb.Document{Stack: t.key.Namespace, Resource: t.key.Resource, Name: t.key.Name, Version: t.written}
	if !write.Delete {
		if d.Content, err = json.Marshal(write.Object); err != nil {
			return nil, err
		}
	}
	t.sent = true
	written, err := kubepb.NewVolatileServiceClient(t.server.daemon).WriteVolatile(ctx, &kubepb.WriteVolatileRequest{
		Document: d, DryRun: t.dryRun, NeedsNamespace: !slices.Contains(kubename.BuiltinNamespaces(), t.key.Namespace),
	})
	if err != nil {
		return nil, err
	}
	_ = t.server.cache.AwaitIndex(ctx, written.GetIndex()) // the write has succeeded even if the cache lags behind
	if write.Delete {
		return t.entry, nil
	}
	// Never respond with a later writer's version. The client could overwrite that writer's Lease without reading it.
	t.server.cache.Read(func(state cache.Snapshot) {
		if _, version := state.Stored(t.key); version == written.GetIndex() {
			entry = state.Entry(t.key)
		}
	})
	if entry != nil {
		return entry, nil
	}
	return t.preview(write.Object, written)
}

// expireEvents deletes old Events, regardless of their finalizers.
func (s janitor) expireEvents(ctx context.Context) {
	var expired []kinds.Object
	s.cache.Read(func(state cache.Snapshot) { expired = slices.DeleteFunc(state.List(kinds.Events), isRecent) })
	for _, event := range expired[:min(len(expired), maxExpiries)] {
		d := s.newDeletion(keyOf(event), &metav1.DeleteOptions{}, func(...string) {})
		err := d.read()
		if err == nil && d.stored == event {
			_, err = d.commitVolatile(ctx, translate.Write{Delete: true})
		}
		if err != nil {
			s.report(ctx, "delete an expired event", d.key, err)
			return
		}
	}
}

func isRecent(event kinds.Object) bool {
	return time.Since(event.GetCreationTimestamp().Time) < eventTTL || slices.ContainsFunc(event.GetManagedFields(), func(m metav1.ManagedFieldsEntry) bool {
		return m.Time != nil && time.Since(m.Time.Time).Abs() < eventTTL
	})
}

// coreEventField translates a term of a field selector from events.k8s.io to the core group.
func coreEventField(name, value string) (string, string, error) {
	return strings.NewReplacer("regarding.", "involvedObject.", "reportingController", "reportingComponent").Replace(name), value, nil
}
