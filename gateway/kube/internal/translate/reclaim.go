package translate

import (
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// reclaimAnnotation is the reclaim policy of a claim that has a volume of its own. It takes the place of the field of a
// provisioned PersistentVolume, so it outlasts the StorageClass, and a user can change it.
const reclaimAnnotation = "muster.kubernetes.io/reclaim-policy"

// reclaimPolicy returns the policy that a claim or its class sets, or "".
func reclaimPolicy(inv *binding.Inventory, claim *corev1.PersistentVolumeClaim) string {
	if policy := claim.Annotations[reclaimAnnotation]; policy != "" || !inv.Retains(claim) {
		return policy
	}
	return kubename.Retain
}

// recordReclaimPolicy copies a claim's policy to the claim and its volume.
func (p *planner) recordReclaimPolicy(claim *corev1.PersistentVolumeClaim, v *clusterpb.VolumeSpec) {
	switch policy := reclaimPolicy(p.storage(), claim); policy {
	case "":
	case kubename.Retain, string(corev1.PersistentVolumeReclaimDelete):
		claim.Annotations = merge(claim.Annotations, map[string]string{reclaimAnnotation: policy})
		v.Labels[kubename.ReclaimLabel] = policy
	default:
		p.report.Errors = append(p.report.Errors, field.NotSupported(field.NewPath("metadata", "annotations").Key(reclaimAnnotation), policy, []string{"Delete", "Retain"}))
	}
}

// unrecordedPolicies returns a write for each claim whose retaining class was created after the claim.
func unrecordedPolicies(s State) (writes []Write) {
	inv := binding.New(s.List)
	for _, claim := range inv.Claims {
		if !binding.IsStatic(claim) && claim.Annotations[reclaimAnnotation] == "" && inv.Retains(claim) {
			writes = append(writes, Write{Object: claim.DeepCopy()})
		}
	}
	return writes
}

// RetainsVolumes reports whether obj is a StorageClass or a claim that keeps volumes after their claims are deleted.
func RetainsVolumes(obj kinds.Object) bool {
	if class, ok := obj.(*storagev1.StorageClass); ok {
		return binding.IsRetaining(class)
	}
	return obj.GetAnnotations()[reclaimAnnotation] == kubename.Retain
}
