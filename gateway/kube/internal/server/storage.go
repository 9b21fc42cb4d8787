package server

import (
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// checkStorage rejects a write of the StorageClass muster. It also rejects PersistentVolumes and StorageClasses during
// an upgrade, because an older leader does not reserve them for admins.
func (t *transaction) checkStorage(obj kinds.Object) error {
	if translate.RetainsVolumes(obj) { // an older leader would delete the volume
		if err := t.require(obj, feature.DataPlacement, "the reclaim policy Retain"); err != nil {
			return err
		}
	}
	if !kubename.DefinesStorage(t.key.Resource) {
		return nil
	}
	if t.live != nil && t.stored == nil && !t.isProvidedClass() {
		return apierrors.NewForbidden(t.resource.GroupResource(), t.key.Name, errors.New("the built-in class is read-only"))
	}
	return t.require(obj, feature.KubernetesWrites, "a "+kinds.Of(obj).Kind)
}

// require rejects a write of obj until the cluster has a feature.
func (t *transaction) require(obj kinds.Object, gate feature.Gate, subject string) error {
	var cluster clusterpb.Cluster
	t.server.cache.Read(func(state cache.Snapshot) { cluster.Format = state.Format })
	if err := gate.Require(&cluster, subject); err != nil {
		return invalidTranslation(obj, err)
	}
	return nil
}

// user names an object that delays the deletion of the stored claim, PersistentVolume or namespace, or returns "".
func (t *transaction) user() (name string) {
	if t.key.Resource == kinds.Namespaces {
		return describeFinalizers(t.server.namespaceContent(t.key.Name))
	}
	t.server.cache.Read(func(state cache.Snapshot) { name = state.User(t.stored) })
	return name
}

// deleteUnused completes the deletion of the claims and PersistentVolumes that are no longer in use.
func (s janitor) deleteUnused(ctx context.Context) {
	for _, resource := range []string{kinds.PersistentVolumeClaims, kinds.PersistentVolumes} {
		var unused []kinds.Object
		s.cache.Read(func(state cache.Snapshot) {
			unused = slices.DeleteFunc(state.List(resource), func(obj kinds.Object) bool {
				return obj.GetDeletionTimestamp() == nil || len(pendingFinalizers(obj)) > 0 || state.User(obj) != ""
			})
		})
		for _, obj := range unused {
			s.deleteObject(ctx, "delete unused "+resource, obj)
		}
	}
}
