package server

import (
	"context"
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// tombstoneLifetime is long enough for a client to delete each object of a large manifest.
const tombstoneLifetime = time.Minute

// tombstones remember the objects of a deleted namespace. Kubernetes empties a namespace only after a few seconds, so
// "kubectl delete -f" expects to find the objects that follow the namespace in a manifest.
type tombstones struct {
	mu   sync.Mutex
	uids map[view.Key]types.UID
}

func newTombstones() *tombstones { return &tombstones{uids: make(map[view.Key]types.UID)} }

// add records the objects for tombstoneLifetime.
func (t *tombstones) add(objects []kinds.Object) {
	added := make(map[view.Key]types.UID, len(objects))
	for _, obj := range objects {
		added[keyOf(obj)] = obj.GetUID()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.uids, added)
	time.AfterFunc(tombstoneLifetime, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		maps.DeleteFunc(t.uids, func(key view.Key, uid types.UID) bool { return added[key] == uid })
	})
}

// take removes an object's tombstone, and returns the object's UID.
func (t *tombstones) take(key view.Key) (uid types.UID, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	uid, ok = t.uids[key]
	delete(t.uids, key)
	return uid, ok
}

// executeWithTombstones deletes the object. A namespace's content gets tombstones, and any other object loses its own.
func (d *deletion) executeWithTombstones(ctx context.Context) error {
	isNamespace := d.key.Resource == kinds.Namespaces
	var content []kinds.Object
	if isNamespace {
		content = d.server.namespaceContent(d.key.Name)
	}
	if err := d.execute(ctx); err != nil || d.dryRun {
		return err
	}
	if isNamespace {
		d.server.tombstones.add(content)
	} else {
		d.server.tombstones.take(d.key)
	}
	return nil
}

// takeTombstone returns the UID of an object that was just deleted with its namespace, if the caller may write there.
func (d *deletion) takeTombstone(ctx context.Context) (uid types.UID, ok bool) {
	if d.dryRun || d.server.checkWrite(ctx, d.resource, d.stack()) != nil {
		return "", false
	}
	return d.server.tombstones.take(d.key)
}
