package server

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// isProvided reports whether the object exists in its namespace without a document.
func (t *transaction) isProvided() bool { return t.stored == nil && view.IsProvided(t.key) }

// isProvidedClass reports whether the object is the built-in class local-path, which a write replaces.
func (t *transaction) isProvidedClass() bool {
	return t.isProvided() && t.key.Resource == kinds.StorageClasses
}

// omitsProvided reports whether the request must not see the built-in class local-path. A chart may define that class.
// Helm would refuse to install it, and would wait forever for its deletion.
func (r *request) omitsProvided() bool {
	return r.resource.Plural == kinds.StorageClasses && strings.Contains(strings.ToLower(r.UserAgent()), "helm")
}

// skipProvided accepts a write of a provided object, and changes nothing. Kubernetes accepts such a write and then
// restores the object, so "kubectl delete --all" and the import of an exported namespace must succeed.
func (t *transaction) skipProvided(ctx context.Context) error {
	if err := t.server.checkWrite(ctx, t.resource, t.stack()); err != nil {
		return err
	}
	t.warn(fmt.Sprintf("the cluster maintains %s %q, so it stays as it is", t.resource.Kind, t.key.Name))
	return nil
}

// keepProvided responds to a deletion with another UID, because kubectl waits until the deleted UID is gone.
func (d *deletion) keepProvided(ctx context.Context) (err error) {
	if err := d.skipProvided(ctx); err != nil {
		return err
	}
	d.live.SetUID(uuid.NewUUID())
	d.entry, err = cache.NewEntry(d.live, d.entry.Version)
	return err
}
