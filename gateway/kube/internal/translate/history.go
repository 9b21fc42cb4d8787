package translate

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// longHistories returns a write for each workload whose finished rollout has left more revisions than its limit allows.
func longHistories(s State) (writes []Write) {
	revisions := make(map[types.UID]int)
	for _, r := range slices.Concat(s.List(kinds.ReplicaSets), s.List(kinds.ControllerRevisions)) {
		if owner := metav1.GetControllerOfNoCopy(r); owner != nil {
			revisions[owner.UID]++
		}
	}
	for _, obj := range slices.Concat(s.List(kinds.Deployments), s.List(kinds.StatefulSets), s.List(kinds.DaemonSets)) {
		if revisions[obj.GetUID()] <= 1+historyLimit(obj) {
			continue
		}
		w, _ := asWorkload(obj)
		if slices.ContainsFunc(s.Services(obj.GetNamespace()), func(svc *clusterpb.Service) bool {
			return svc.GetSpec().GetName() == w.service() && svc.GetUpdate().GetState() == clusterpb.UpdateStatus_STATE_COMPLETED
		}) {
			writes = append(writes, Write{Object: obj, apply: (*planner).trimHistory})
		}
	}
	return writes
}

func (p *planner) trimHistory(owner kinds.Object) {
	discardOldest(p, owned[*appsv1.ReplicaSet](p.objects, owner), 1+historyLimit(owner))
	discardOldest(p, owned[*appsv1.ControllerRevision](p.objects, owner), 1+historyLimit(owner))
}

func discardOldest[T kinds.Object](p *planner, revisions []T, keep int) {
	for _, r := range revisions[:max(len(revisions)-keep, 0)] {
		p.discard(r)
	}
}

// historyLimit returns the number of old revisions that a workload keeps.
func historyLimit(owner kinds.Object) int {
	var limit *int32
	switch owner := owner.(type) {
	case *appsv1.Deployment:
		limit = owner.Spec.RevisionHistoryLimit
	case *appsv1.StatefulSet:
		limit = owner.Spec.RevisionHistoryLimit
	case *appsv1.DaemonSet:
		limit = owner.Spec.RevisionHistoryLimit
	}
	return max(int(valueOr(limit, defaultHistoryLimit)), 0)
}
