package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// deletion is a request to delete an object.
type deletion struct {
	transaction
	options *metav1.DeleteOptions
	// eviction makes the deletion of a pod respect PodDisruptionBudgets.
	eviction bool
	// finalizing is set if the object remains until it is unused and its finalizers are removed.
	finalizing bool
}

func (s *Server) newDeletion(key view.Key, options *metav1.DeleteOptions, warn func(...string)) *deletion {
	resource, _ := kinds.ByPlural(key.Resource)
	return &deletion{
		transaction: transaction{server: s, resource: apiResource{Resource: resource}, key: key, dryRun: len(options.DryRun) > 0, warn: warn},
		options:     options,
	}
}

func (r *request) parseDeleteOptions() (*metav1.DeleteOptions, error) {
	var options metav1.DeleteOptions
	data, err := r.objectBody()
	if err = cmp.Or(err, r.options(&options)); err != nil {
		return nil, err
	}
	if len(data) > 0 {
		if _, err := kinds.Unmarshal(data, &options); err != nil {
			return nil, apierrors.NewBadRequest(err.Error())
		}
	}
	return &options, invalidOptions("DeleteOptions", metavalidation.ValidateDeleteOptions(&options))
}

func (s *Server) delete(ctx context.Context, r *request) error {
	options, err := r.parseDeleteOptions()
	if err != nil {
		return err
	}
	d := s.newDeletion(r.key(), options, r.warn)
	err = d.executeWithTombstones(ctx)
	if apierrors.IsNotFound(err) {
		if uid, ok := d.takeTombstone(ctx); ok {
			return r.respondDeleted(uid)
		}
	}
	if err != nil {
		return err
	}
	d.awaitQuickReplacement(ctx)
	// kube-apiserver returns the objects of these resources, and a Status for the others.
	if d.finalizing || slices.Contains([]string{kinds.Pods, kinds.Services, kinds.Namespaces, kinds.PersistentVolumeClaims, kinds.PersistentVolumes, kinds.ServiceAccounts}, r.resource.Plural) {
		return r.respond(http.StatusOK, d.entry)
	}
	if view.IsProvided(d.key) { // the object returns, maybe with the same UID, and kubectl waits until the deleted UID is gone
		d.live.SetUID(uuid.NewUUID())
	}
	return r.respondDeleted(d.live.GetUID())
}

func (r *request) respondDeleted(uid types.UID) error {
	return writeJSON(r.w, http.StatusOK, &metav1.Status{
		TypeMeta: v1Type("Status"), Status: metav1.StatusSuccess,
		Details: &metav1.StatusDetails{Name: r.name, Group: r.resource.Group, Kind: r.resource.Plural, UID: uid},
	})
}

func (s *Server) deleteCollection(ctx context.Context, r *request) error {
	options, errOptions := r.parseDeleteOptions()
	sel, errSelection := r.parseSelection()
	e, errEncoder := newEncoder(r)
	if err := cmp.Or(errOptions, errSelection, errEncoder, s.checkWrite(ctx, r.resource, r.stack())); err != nil {
		return err
	}
	entries, version, err := s.cache.List(sel.query, 0)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		key := r.key()
		_, key.Name = entry.Name()
		if err := s.newDeletion(key, options, r.warn).execute(ctx); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsMethodNotSupported(err) {
			return err
		}
	}
	e.respondList(r.w, entries, metav1.ListMeta{ResourceVersion: version.String()})
	return nil
}

// execute deletes the object and then handles its dependents. On success, d.entry is the object's last state.
func (d *deletion) execute(ctx context.Context) error {
	err := d.run(ctx, func() error { return d.attempt(ctx) })
	// If the object is still waiting for its finalizers, its dependents can be orphaned now. They must not be deleted
	// until the object itself is gone.
	if err != nil || d.dryRun || d.finalizing && d.policy() != metav1.DeletePropagationOrphan {
		return err
	}
	if err := d.releaseDependents(ctx, d.policy()); err != nil {
		return err
	}
	if d.policy() == metav1.DeletePropagationForeground {
		d.awaitPods(ctx)
	}
	return nil
}

func (d *deletion) attempt(ctx context.Context) (err error) {
	if err := d.check(ctx); err != nil {
		return err
	}
	user := d.user()
	d.finalizing = user != "" || d.stored != nil && len(pendingFinalizers(d.stored)) > 0
	switch {
	case d.isProvided():
		return d.keepProvided(ctx)
	case d.isComputed() && d.key.Resource == kinds.Pods:
		return d.stopPod(ctx)
	case d.isComputed():
		return d.removeRun(ctx)
	case !d.finalizing:
		_, err = d.commit(ctx, translate.Write{Object: d.live, Delete: true, Orphan: d.orphansPods()})
	case d.live.GetDeletionTimestamp() != nil:
		err = d.server.checkWrite(ctx, d.resource, d.stack())
	default:
		obj := kinds.Copy(d.live)
		obj.SetDeletionTimestamp(new(metav1.Now()))
		obj.SetDeletionGracePeriodSeconds(new(int64))
		if d.orphansPods() { // record the policy for the write that removes the last finalizer
			obj.SetFinalizers(append(pendingFinalizers(obj), metav1.FinalizerOrphanDependents))
		}
		if user != "" {
			d.warn(fmt.Sprintf("%s %q is in use, and stays Terminating until %s is deleted", d.resource.Kind, d.key.Name, user))
		} else {
			d.warn(fmt.Sprintf("%s %q remains until its finalizers are removed: %s", d.resource.Kind, d.key.Name, strings.Join(pendingFinalizers(obj), ", ")))
		}
		d.entry, err = d.commit(ctx, translate.Write{Object: d.document(obj)})
	}
	return err
}

func (d *deletion) check(ctx context.Context) error {
	if d.live == nil {
		return d.notFound()
	}
	if err := d.checkPreconditions(); err != nil {
		return err
	}
	switch {
	case d.resource.ReadOnly:
		return readOnlyError(d.resource)
	case d.policy() == metav1.DeletePropagationOrphan && (d.key.Resource == kinds.Jobs || d.key.Resource == kinds.CronJobs):
		return invalidOptions("DeleteOptions", field.ErrorList{field.Forbidden(field.NewPath("propagationPolicy"), "pods cannot outlive their Job or CronJob in muster")})
	case d.key.Resource == kinds.Namespaces:
		return d.checkNamespaceDeletion(ctx)
	case d.key.Resource == kinds.ClusterRoles && d.stored == nil:
		return newStatus(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, "a built-in ClusterRole cannot be deleted")
	case d.key.Resource == kinds.Pods && d.options.GracePeriodSeconds != nil:
		if err := d.requestGrace(*d.options.GracePeriodSeconds); err != nil {
			return err
		}
	}
	if d.eviction {
		return d.checkBudgets()
	}
	return nil
}

func (d *deletion) checkPreconditions() error {
	required := cmp.Or(d.options.Preconditions, &metav1.Preconditions{})
	if required.UID != nil && *required.UID != d.live.GetUID() {
		return d.conflict("the UID in the precondition (%s) does not match the UID in record (%s). The object might have been deleted and then recreated",
			*required.UID, d.live.GetUID())
	}
	if required.ResourceVersion == nil {
		return nil
	}
	if version, err := cache.ParseVersion(*required.ResourceVersion); err != nil || !d.isCurrent(version) {
		return d.conflict("the ResourceVersion in the precondition (%s) does not match the ResourceVersion in record (%s). The object might have been modified",
			*required.ResourceVersion, d.entry.Version)
	}
	return nil
}

func (d *deletion) policy() metav1.DeletionPropagation {
	switch orphan := d.options.OrphanDependents; { //nolint:staticcheck // old clients still send it
	case d.options.PropagationPolicy != nil:
		return *d.options.PropagationPolicy
	case orphan != nil && *orphan, orphan == nil && slices.Contains(d.live.GetFinalizers(), metav1.FinalizerOrphanDependents):
		return metav1.DeletePropagationOrphan
	case slices.Contains(d.live.GetFinalizers(), metav1.FinalizerDeleteDependents):
		return metav1.DeletePropagationForeground
	}
	return metav1.DeletePropagationBackground
}

// pendingFinalizers returns the finalizers that a client must remove. Exported manifests also contain the finalizers of
// Kubernetes' own controllers. These are omitted, because muster does the same cleanup anyway.
func pendingFinalizers(obj metav1.Object) []string {
	builtIn := []string{
		metav1.FinalizerOrphanDependents, metav1.FinalizerDeleteDependents,
		"kubernetes.io/pvc-protection", "kubernetes.io/pv-protection", "service.kubernetes.io/load-balancer-cleanup", "batch.kubernetes.io/job-tracking",
	}
	return slices.DeleteFunc(slices.Clone(obj.GetFinalizers()), func(name string) bool { return slices.Contains(builtIn, name) })
}

// releaseDependents handles the deleted object's dependents: the stored objects in the namespace that name it as an
// owner. A dependent without another owner is deleted, unless the request orphans it. All other dependents only lose
// the owner reference.
func (t *transaction) releaseDependents(ctx context.Context, policy metav1.DeletionPropagation) error {
	owner := t.live.GetUID()
	var keys []view.Key
	t.server.cache.Read(func(state cache.Snapshot) {
		for _, obj := range state.Objects(t.key.Namespace) {
			if r := kinds.Of(obj); !r.ReadOnly && len(otherOwners(obj, owner)) < len(obj.GetOwnerReferences()) {
				keys = append(keys, view.Key{Resource: r.Plural, Namespace: obj.GetNamespace(), Name: obj.GetName()})
			}
		}
	})
	for _, key := range keys {
		dependent, ownerless := t.server.newDeletion(key, &metav1.DeleteOptions{}, t.warn), false
		err := dependent.run(ctx, func() error {
			if dependent.live == nil {
				return nil
			}
			others := otherOwners(dependent.live, owner)
			if ownerless = len(others) == 0 && policy != metav1.DeletePropagationOrphan; ownerless {
				return nil
			}
			dependent.live.SetOwnerReferences(others)
			_, err := dependent.commit(ctx, translate.Write{Object: dependent.document(dependent.live)})
			return err
		})
		if err == nil && ownerless {
			err = dependent.execute(ctx)
		}
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func otherOwners(obj metav1.Object, owner types.UID) []metav1.OwnerReference {
	return slices.DeleteFunc(slices.Clone(obj.GetOwnerReferences()), func(ref metav1.OwnerReference) bool { return ref.UID == owner })
}

// awaitPods delays the response to a foreground deletion until the pods of the workload are gone.
func (d *deletion) awaitPods(ctx context.Context) {
	service := names.Service(d.key.Namespace, d.key.Resource, d.key.Name)
	err := d.server.cache.Await(ctx, func(state cache.Snapshot) bool {
		return !slices.ContainsFunc(state.Pods(d.key.Namespace), func(pod view.Pod) bool { return pod.Task.GetServiceName() == service })
	})
	if err != nil {
		d.warn("some pods are still terminating")
	}
}
