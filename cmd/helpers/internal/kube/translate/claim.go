package translate

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/cmd/helpers/internal/kube/kinds"
	"github.com/muster/muster/cmd/helpers/internal/kube/translate/names"
	"github.com/muster/muster/cmd/helpers/internal/kube/translate/objects"
	"github.com/muster/muster/cmd/helpers/internal/kube/translate/podspec"
	"github.com/muster/muster/cmd/helpers/internal/kube/translate/verdict"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	// maxClaims limits the claims of one StatefulSet, because one write creates all of them.
	maxClaims = 1000
	// maxStatefulSetName keeps the name of a revision within the length of a label value. Kubernetes accepts a longer
	// name and then fails to create the pods.
	maxStatefulSetName = 52
)

func checkClaim(claim *corev1.PersistentVolumeClaimSpec, path *field.Path, r *verdict.Report) {
	if slices.Contains(claim.AccessModes, corev1.ReadWriteMany) || slices.Contains(claim.AccessModes, corev1.ReadOnlyMany) {
		r.Warn(path.Child("accessModes"), "all pods that mount the claim run on one node; to share files between nodes, use an nfs volume")
	}
}

func checkStatefulSet(set *appsv1.StatefulSet, r *verdict.Report) {
	if len(set.Name) > maxStatefulSetName {
		r.Errors = append(r.Errors, field.TooLong(field.NewPath("metadata", "name"), set.Name, maxStatefulSetName))
	}
	for i := range set.Spec.VolumeClaimTemplates {
		checkClaim(&set.Spec.VolumeClaimTemplates[i].Spec, field.NewPath("spec", "volumeClaimTemplates").Index(i).Child("spec"), r)
	}
}

func (p *planner) declareVolume(claim *corev1.PersistentVolumeClaim) {
	policy := &clusterpb.VolumePolicy{Scope: clusterpb.VolumePolicy_SCOPE_SINGLE}
	if slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteOncePod) {
		policy.Sharing = clusterpb.VolumePolicy_SHARING_NONE
	}
	p.declared().Volumes = append(p.declared().Volumes, &clusterpb.DeclaredVolume{Spec: podspec.ClaimVolume(claim.Namespace, claim.Name), Policy: policy})
}

// updateClaims creates a StatefulSet's missing claims for the given number of pods. It applies the retention policy to
// the claims with higher ordinals.
func (p *planner) updateClaims(set *appsv1.StatefulSet, pods uint32, r *verdict.Report) {
	if n := int(pods) * len(set.Spec.VolumeClaimTemplates); n > maxClaims {
		r.Reject(field.NewPath("spec", "replicas"), "%d pods need %d claims: at most %d are allowed", pods, n, maxClaims)
		return
	}
	for _, template := range set.Spec.VolumeClaimTemplates {
		for ordinal := range int(pods) {
			name := names.Claim(template.Name, set.Name, strconv.Itoa(ordinal))
			if objects.Get[*corev1.PersistentVolumeClaim](p.objects, name) != nil {
				continue
			}
			claim := generate(p, &corev1.PersistentVolumeClaim{Spec: *template.Spec.DeepCopy()}, set, name)
			claim.Labels, claim.Annotations = merge(template.Labels, set.Spec.Selector.MatchLabels), template.Annotations
			kinds.Default(claim)
			p.store(claim)
			p.declareVolume(claim)
		}
	}
	if retention(set).WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType {
		before := maxPods(p, set)
		p.discardClaims(set, func(ordinal uint32, _ *corev1.PersistentVolumeClaim) bool { return pods <= ordinal && ordinal < before })
	}
}

// maxPods returns the number of pods that a StatefulSet could have before the write.
func maxPods(p *planner, set *appsv1.StatefulSet) uint32 {
	live := p.services[names.Service(set.Namespace, kinds.StatefulSets, set.Name)]
	if live == nil {
		return 0
	}
	return max(spec.Replicas(live.GetSpec()), autoscale.Policy(live).GetMax())
}

// discardOwnClaims deletes the claims of a StatefulSet's pods, and the claims that the StatefulSet created for earlier
// pods.
func discardOwnClaims(p *planner, set *appsv1.StatefulSet) {
	pods := maxPods(p, set)
	p.discardClaims(set, func(ordinal uint32, claim *corev1.PersistentVolumeClaim) bool {
		return ordinal < pods || objects.Matches(set.Spec.Selector, claim.Labels)
	})
}

func retention(set *appsv1.StatefulSet) *appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy {
	return cmp.Or(set.Spec.PersistentVolumeClaimRetentionPolicy, &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{})
}

// discardClaims deletes a claim if it is named after one of a StatefulSet's pods and is also selected by the caller.
// The name alone is not enough: a user or an earlier StatefulSet may have created the claim.
func (p *planner) discardClaims(set *appsv1.StatefulSet, selected func(ordinal uint32, claim *corev1.PersistentVolumeClaim) bool) {
	for _, template := range set.Spec.VolumeClaimTemplates {
		for _, claim := range objects.List[*corev1.PersistentVolumeClaim](p.objects) {
			suffix, ok := strings.CutPrefix(claim.Name, names.Claim(template.Name, set.Name, ""))
			if n, err := strconv.ParseUint(suffix, 10, 32); ok && err == nil && suffix == strconv.FormatUint(n, 10) && selected(uint32(n), claim) {
				p.discard(claim)
			}
		}
	}
}
