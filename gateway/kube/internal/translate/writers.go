package translate

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// keepOneWriter handles a rollout in which a pod and its replacement would write to the same storage. It changes the
// order of a Deployment that did not request the overlap, and warns in all other cases.
func (p *planner) keepOneWriter(s *clusterpb.ServiceSpec, owner kinds.Object, r *verdict.Report) {
	if !addsWriter(s) {
		return
	}
	const overlap = "during an update, the old and the new pod write to %s at the same time, which can corrupt data: set %q"
	written, strategy := strings.Join(spec.SingleWriterStorage(s), " and "), field.NewPath("spec", "strategy")
	switch d, isDeployment := owner.(*appsv1.Deployment); {
	case !isDeployment:
		r.Warn(field.NewPath("spec", "updateStrategy"), overlap, written, "maxSurge: 0")
	case !hasDefaultStrategy(d) || !writesExclusiveClaim(s, p.objects):
		r.Warn(strategy, overlap+" (spec.strategy.type)", written, "strategy: Recreate")
	default:
		s.Update.Order, s.Update.Parallelism = clusterpb.UpdateConfig_ORDER_STOP_FIRST, new(uint32(1))
		if setsStrategy(p.submitted) {
			r.Warn(strategy, `the old pod stops before the new pod starts, as with "strategy: Recreate", because both write to %s: `+
				"to run both at the same time, set maxSurge to 1", written)
		}
	}
}

func addsWriter(s *clusterpb.ServiceSpec) bool {
	return s.GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST && len(spec.SingleWriterStorage(s)) > 0
}

// hasDefaultStrategy compares values, because a stored or exported object does not show which fields its author set.
func hasDefaultStrategy(d *appsv1.Deployment) bool {
	var blank appsv1.Deployment
	kinds.Default(&blank)
	return equality.Semantic.DeepEqual(d.Spec.Strategy, blank.Spec.Strategy)
}

// setsStrategy reports whether a manifest or a merge patch of a Deployment spells out a strategy.
func setsStrategy(submitted []byte) bool {
	var d appsv1.Deployment
	_, err := kinds.Unmarshal(submitted, &d)
	return err == nil && d.Spec.Strategy != appsv1.DeploymentStrategy{}
}

// writesExclusiveClaim reports whether a service writes to a claim that is not ReadWriteMany. A missing claim counts.
func writesExclusiveClaim(s *clusterpb.ServiceSpec, set *objects.Set) bool {
	return slices.ContainsFunc(pod.Mounts(s.GetTask()), func(m *clusterpb.Mount) bool {
		name := kubename.Claim(m.GetVolume().GetVolume().GetLabels())
		claim := objects.Get[*corev1.PersistentVolumeClaim](set, name)
		return name != "" && !m.GetReadOnly() && (claim == nil || !slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany))
	})
}

// unsafeRollouts returns a refresh of each Deployment whose service would add a second writer that the Deployment did
// not request. Such a service was stored by an earlier version, or was scaled down without a write of the Deployment.
func unsafeRollouts(s State) (writes []Write) {
	surging := make(map[string][]*clusterpb.Service) // by namespace
	for _, obj := range s.List(kinds.Deployments) {
		d, _ := obj.(*appsv1.Deployment)
		if _, listed := surging[d.Namespace]; !listed {
			surging[d.Namespace] = slices.DeleteFunc(slices.Clone(s.Services(d.Namespace)), func(svc *clusterpb.Service) bool { return !addsWriter(svc.GetSpec()) })
		}
		for _, svc := range surging[d.Namespace] {
			if svc.GetSpec().GetName() == names.Service(d.Namespace, kinds.Deployments, d.Name) && hasDefaultStrategy(d) &&
				writesExclusiveClaim(svc.GetSpec(), objects.New(d.Namespace, s.Objects(d.Namespace))) {
				writes = append(writes, Write{Object: d, apply: (*planner).refresh})
			}
		}
	}
	return writes
}

// refresh repeats the translation of a workload without writing its document.
func (p *planner) refresh(obj kinds.Object) {
	if w, ok := asWorkload(obj); ok && p.services[w.service()] != nil {
		p.declareService(p.resolve(w), false, &p.report)
	}
}
