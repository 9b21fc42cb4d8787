package translate

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// orphan deletes a workload but not its pods. Its document stays, so that NetworkPolicies, ConfigMaps and Secrets still
// reach the pods.
func (p *planner) orphan(obj kinds.Object) {
	w, ok := asWorkload(p.objects.Stored(obj))
	if !ok || p.services[w.service()] == nil {
		p.delete(obj)
		return
	}
	w.object = kinds.Copy(w.object)
	w.object.SetDeletionTimestamp(&metav1.Time{Time: p.now})
	w.object.SetFinalizers([]string{metav1.FinalizerOrphanDependents})
	p.store(w.object)
	p.redeclare(p.resolve(w))
}

// adopt passes the revisions of an orphaned workload to its successor. The pods follow, because the successor has the
// same service.
func (p *planner) adopt(old, next kinds.Object) {
	for _, obj := range p.objects.All() {
		if r := kinds.Of(obj).Plural; (r == kinds.ReplicaSets || r == kinds.ControllerRevisions) && metav1.IsControlledBy(obj, old) {
			revision := kinds.Copy(obj)
			revision.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(next, kinds.Of(next).GroupVersionKind)})
			p.store(revision)
		}
	}
}

// isDeletedOrphan reports whether a StatefulSet is adopting pods, and the pod with that ordinal is no longer among them.
func (p *planner) isDeletedOrphan(set *appsv1.StatefulSet, ordinal uint32) bool {
	w, _ := asWorkload(set)
	isPod := func(t *clusterpb.Task) bool { return t.GetSlot() == ordinal+1 && lifecycle.Wanted(t) }
	return p.services[w.service()].GetSpec().GetOrphaned() && !slices.ContainsFunc(p.tasks(w.service()), isPod)
}

// emptyOrphans returns the deletion of each orphaned workload whose last pod is gone.
func emptyOrphans(s State) (writes []Write) {
	for _, resource := range kinds.Orphanable() {
		for _, obj := range s.List(resource) {
			if w, _ := asWorkload(obj); kinds.IsOrphaned(obj) && len(s.Tasks(w.service())) == 0 {
				writes = append(writes, Write{Object: obj, Delete: true})
			}
		}
	}
	return writes
}
