package translate

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/proto/rollout"
)

const (
	revisionAnnotation  = "deployment.kubernetes.io/revision"
	defaultHistoryLimit = 10
	rolloutHistoryLimit = 100
)

// templateHash identifies a pod template.
func templateHash(resource string, t *corev1.PodTemplateSpec) string {
	content, _ := json.Marshal(t) // cannot fail for a decoded object
	return names.Hash(resource, string(content))
}

// revisionOf returns the number of a ReplicaSet or ControllerRevision.
func revisionOf(obj kinds.Object) int64 {
	if r, ok := obj.(*appsv1.ControllerRevision); ok {
		return r.Revision
	}
	n, _ := strconv.ParseInt(obj.GetAnnotations()[revisionAnnotation], 10, 64)
	return n
}

// owned returns the revisions of a workload, oldest first.
func owned[T kinds.Object](set *objects.Set, owner kinds.Object) []T {
	list := objects.Select(set, func(r T) bool { return metav1.IsControlledBy(r, owner) })
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(revisionOf(a), revisionOf(b)) })
	return list
}

// generate returns an object that muster creates for owner. The object's UID is computed rather than random, so that
// planning is deterministic.
func generate[T kinds.Object](p *planner, obj T, owner kinds.Object, name string) T {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", owner.GetUID(), name, p.now.UnixNano()))
	obj.GetObjectKind().SetGroupVersionKind(kinds.Of(obj).GroupVersionKind)
	obj.SetNamespace(owner.GetNamespace())
	obj.SetName(name)
	obj.SetUID(types.UID(fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])))
	obj.SetCreationTimestamp(metav1.NewTime(p.now))
	return obj
}

// revise makes the revision with that name the newest one of its owner, and deletes the revisions beyond the history
// limit. It returns the revision to store and its number. If the revision does not exist, it calls create.
func revise[T kinds.Object](p *planner, w workload, name string, create func() T) (revision T, number int64) {
	old := owned[T](p.objects, w.object)
	number = 1
	unchanged := len(old) > 0 && old[len(old)-1].GetName() == name
	if len(old) > 0 {
		number = revisionOf(old[len(old)-1])
		if !unchanged {
			number++
		}
	}
	if i := slices.IndexFunc(old, func(r T) bool { return r.GetName() == name }); i >= 0 {
		p.request.Undo = p.replacesTemplate
		revision, old = kinds.Copy(old[i]), slices.Delete(old, i, i+1)
	} else {
		revision = generate(p, create(), w.object, name)
		revision.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(w.object, kinds.Of(w.object).GroupVersionKind)})
	}
	keep := historyLimit(w.object)
	// As in Kubernetes, the limit does not apply until a rollout completes. After several failed updates, the pods that
	// still serve belong to one of the oldest revisions.
	if !rollout.IsOver(p.services[w.service()].GetUpdate().GetState()) {
		keep = max(keep, rolloutHistoryLimit)
	} else if !unchanged {
		keep = max(keep, 1)
	}
	discardOldest(p, old, keep)
	// "kubectl rollout history" reads the change cause from these annotations, and "undo" restores them.
	annotations := merge(revision.GetAnnotations(), w.object.GetAnnotations())
	maps.DeleteFunc(annotations, func(key, _ string) bool {
		return key == corev1.LastAppliedConfigAnnotation || strings.HasPrefix(key, "deployment.kubernetes.io/")
	})
	revision.SetAnnotations(annotations)
	return revision, number
}

// reviseDeployment stores the ReplicaSet of a Deployment's template, unless the Deployment is paused. It returns the
// Deployment with its revision annotation.
func (p *planner) reviseDeployment(d *appsv1.Deployment) *appsv1.Deployment {
	w, _ := asWorkload(d)
	if !d.Spec.Paused {
		hash := templateHash(w.Resource, w.Template)
		set, number := revise(p, w, names.Revision(d.Name, hash), func() *appsv1.ReplicaSet {
			label := map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: hash}
			set := &appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Replicas: new(int32(0)), Selector: d.Spec.Selector.DeepCopy(), Template: *w.Template}}
			set.Generation, set.Labels = 1, merge(w.Labels, label)
			set.Spec.Template.Labels, set.Spec.Selector.MatchLabels = set.Labels, merge(set.Spec.Selector.MatchLabels, label)
			return set
		})
		set.Annotations[revisionAnnotation], set.Spec.MinReadySeconds = strconv.FormatInt(number, 10), d.Spec.MinReadySeconds
		p.store(set)
	}
	d = d.DeepCopy()
	if sets := owned[*appsv1.ReplicaSet](p.objects, d); len(sets) > 0 {
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, revisionAnnotation, sets[len(sets)-1].Annotations[revisionAnnotation])
	}
	return d
}

// reviseController stores the ControllerRevision of a StatefulSet's or DaemonSet's template.
func (p *planner) reviseController(w workload) {
	revision, number := revise(p, w, names.Revision(w.Name, w.revision), func() *appsv1.ControllerRevision {
		patch, err := templatePatch(w.Template)
		if err != nil {
			p.report.Errors = append(p.report.Errors, field.InternalError(w.Path, err))
		}
		hash := map[string]string{appsv1.ControllerRevisionHashLabelKey: w.Labels[appsv1.ControllerRevisionHashLabelKey]}
		return &appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{Labels: merge(w.Template.Labels, hash)}, Data: runtime.RawExtension{Raw: patch}}
	})
	revision.Revision = number
	p.store(revision)
}

// declareRevision names the revision that a workload's service runs, if its kind has revisions. The leader stores the
// service's images with the revision.
func (p *planner) declareRevision(w workload) {
	var current kinds.Object
	if sets := owned[*appsv1.ReplicaSet](p.objects, w.object); len(sets) > 0 {
		current = sets[len(sets)-1]
	} else if revisions := owned[*appsv1.ControllerRevision](p.objects, w.object); len(revisions) > 0 {
		current = revisions[len(revisions)-1]
	} else {
		return
	}
	if p.request.Revisions == nil {
		p.request.Revisions = make(map[string]string)
	}
	p.request.Revisions[w.service()] = kinds.Of(current).Plural + "/" + current.GetName()
}

// templatePatch returns the strategic merge patch that restores a template. "kubectl rollout undo" compares the patch
// byte by byte with kubectl's own encoding, which has sorted keys.
func templatePatch(t *corev1.PodTemplateSpec) ([]byte, error) {
	template, err := runtime.DefaultUnstructuredConverter.ToUnstructured(t)
	if err != nil {
		return nil, err
	}
	template["$patch"] = "replace"
	content, err := json.Marshal(template)
	return fmt.Appendf(nil, `{"spec":{"template":%s}}`, content), err
}

// discardGenerated deletes the objects that were generated for a deleted workload.
func (p *planner) discardGenerated(w workload) {
	for _, set := range owned[*appsv1.ReplicaSet](p.objects, w.object) {
		p.discard(set)
	}
	for _, revision := range owned[*appsv1.ControllerRevision](p.objects, w.object) {
		p.discard(revision)
	}
	if set, ok := w.object.(*appsv1.StatefulSet); ok && !kinds.IsOrphaned(set) && retention(set).WhenDeleted == appsv1.DeletePersistentVolumeClaimRetentionPolicyType {
		p.discardOwnClaims(set)
	}
}
