package server

import (
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// tombstoneLifetime is long enough for a client to delete each object of a large manifest.
const tombstoneLifetime = time.Minute

// tombstones remember the objects that were deleted together with their namespace. Kubernetes empties a namespace only
// after a few seconds, so "kubectl delete -f" expects to find the objects that follow the namespace in a manifest.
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
