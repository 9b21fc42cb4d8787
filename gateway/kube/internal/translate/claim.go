package translate

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const (
	// maxClaims limits the claims of one StatefulSet, because one write creates all of them.
	maxClaims = 1000
	// maxStatefulSetName keeps the name of a revision within the length of a label value. Kubernetes accepts a longer
	// name and then fails to create the pods.
	maxStatefulSetName = 52
)

// putClaim declares the volume of a written claim, and returns the claim to store. Only [LateBindings] changes the kind
// of an existing claim's volume.
func (p *planner) putClaim(claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	claim, path := claim.DeepCopy(), field.NewPath("spec")
	old := objects.Get[*corev1.PersistentVolumeClaim](p.objects, claim.Name)
	switch {
	case old == nil || old.UID != claim.UID:
		p.storage().SetDefaultClass(claim)
		p.declareClaim(claim, p.storage().Requests(claim), path, &p.report)
	case claim.Spec.VolumeName != old.Spec.VolumeName, binding.IsStatic(old) && old.Spec.StorageClassName == nil && claim.Spec.StorageClassName != nil:
		p.report.Reject(path, "volumeName and storageClassName cannot be added to a claim: create a new claim")
	case binding.IsStatic(old):
		claim.Status, claim.Spec.StorageClassName = old.Status, old.Spec.StorageClassName
		changed := policy.Changed(policy.Settings(old.Labels, old.Annotations), policy.Settings(claim.Labels, claim.Annotations))
		p.report.Check(field.NewPath("metadata"), policy.Validate(binding.Placeholder(claim).GetSpec(), changed))
	default:
		claim.Spec.StorageClassName = cmp.Or(claim.Spec.StorageClassName, old.Spec.StorageClassName)
		late := binding.LateOf(old)
		if late == binding.Matching && binding.Class(claim) != binding.Class(old) {
			late = p.late // the class selects other volumes, which this write's author may not use
		}
		p.declareOwnVolume(claim, late)
	}
	if claim.DeletionTimestamp == nil {
		checkClaim(p.storage(), claim, path, &p.report)
	}
	return claim
}

// declareClaim sets the status that a new claim is stored with, and declares its volume.
func (p *planner) declareClaim(claim *corev1.PersistentVolumeClaim, static bool, path *field.Path, r *verdict.Report) {
	if static {
		p.storage().Promise(claim)
		p.declarePlaceholder(claim)
		return
	}
	p.declareOwnVolume(claim, p.late)
	if v := p.storage().Namesake(claim); v != nil {
		r.Warn(path.Child("storageClassName"), "the claim has a volume of its own: to use the PersistentVolume %s, create the claim with the class %q",
			v.Name, v.Spec.StorageClassName)
	}
}

func (p *planner) declarePlaceholder(claim *corev1.PersistentVolumeClaim) {
	claim.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}
	p.declareVolume(claim, binding.Placeholder(claim))
}

func (p *planner) declareOwnVolume(claim *corev1.PersistentVolumeClaim, late binding.Late) {
	claim.Status = late.Status()
	v := binding.OwnVolume(claim)
	p.recordReclaimPolicy(claim, v.GetSpec())
	p.declareVolume(claim, v)
}

func (p *planner) declareVolume(claim *corev1.PersistentVolumeClaim, v *clusterpb.DeclaredVolume) {
	maps.Copy(v.GetSpec().GetLabels(), policy.Settings(claim.Labels, claim.Annotations))
	p.declared().Volumes = append(p.declared().Volumes, v)
}

// checkClaim warns if a claim gets other storage than its author may expect.
func checkClaim(inv *binding.Inventory, claim *corev1.PersistentVolumeClaim, path *field.Path, r *verdict.Report) {
	switch static, v := binding.IsStatic(claim), inv.Match(claim); {
	case static && v == nil:
		r.Warn(path, "no available PersistentVolume matches: the claim stays Pending until one does; "+
			"for a new, empty volume, omit storageClassName, volumeName and selector")
		return
	case static && v.Spec.NFS != nil:
		return
	case static:
	case !inv.HasProvisioner(claim) && claim.Annotations[reclaimAnnotation] == kubename.Retain:
	case !inv.HasProvisioner(claim):
		r.Warn(path.Child("storageClassName"), "ignored: the volume is a directory on a node's disk, and its data is deleted with the claim; "+
			"to keep it, create the StorageClass with provisioner rancher.io/local-path and reclaimPolicy Retain; "+
			`a PersistentVolume can replace it only before its first pod starts, whereas a claim of the class "manual" waits for one`)
	}
	if binding.IsShared(claim) {
		r.Warn(path.Child("accessModes"), "all pods that mount the claim run on one node; to share files between nodes, use an nfs volume")
	}
}

func checkStatefulSet(set *appsv1.StatefulSet, r *verdict.Report) {
	if len(set.Name) > maxStatefulSetName {
		r.Errors = append(r.Errors, field.TooLong(field.NewPath("metadata", "name"), set.Name, maxStatefulSetName))
	}
	for i, template := range set.Spec.VolumeClaimTemplates { // a StatefulSet without pods creates no claim
		_, err := policy.Parse(policy.Settings(template.Labels, template.Annotations))
		r.Check(field.NewPath("spec", "volumeClaimTemplates").Index(i).Child("metadata"), err)
	}
}

func (p *planner) generateClaim(set *appsv1.StatefulSet, template *corev1.PersistentVolumeClaim, ordinal int) *corev1.PersistentVolumeClaim {
	claim := generate(p, &corev1.PersistentVolumeClaim{Spec: *template.Spec.DeepCopy()}, set, names.Claim(template.Name, set.Name, strconv.Itoa(ordinal)))
	claim.Labels, claim.Annotations = merge(template.Labels, set.Spec.Selector.MatchLabels), template.Annotations
	kinds.Default(claim)
	p.storage().SetDefaultClass(claim)
	return claim
}

// isStaticTemplate reports whether the claims of a template may be bound to PersistentVolumes. An existing mount keeps its
// answer, because a changed mount would replace the pods and would not be authorized for the StatefulSet's author.
func (p *planner) isStaticTemplate(set *appsv1.StatefulSet, template *corev1.PersistentVolumeClaim, live *clusterpb.TaskSpec) bool {
	if labels := mountLabels(live, set, template); labels != nil {
		return kubename.IsStatic(labels)
	}
	for ordinal := range min(max(int(valueOr(set.Spec.Replicas, 1)), 1), maxClaims) {
		if p.storage().Requests(p.generateClaim(set, template, ordinal)) {
			return true
		}
	}
	return false
}

// mountLabels returns the labels of a task's mount of a claim template, or nil if it has no such mount.
func mountLabels(t *clusterpb.TaskSpec, set *appsv1.StatefulSet, template *corev1.PersistentVolumeClaim) map[string]string {
	for _, m := range pod.Mounts(t) {
		if labels := m.GetVolume().GetVolume().GetLabels(); kubename.Claim(labels) == names.Claim(template.Name, set.Name, names.Ordinal) {
			return labels
		}
	}
	return nil
}

// updateClaims creates a StatefulSet's missing claims for the given number of pods. It applies the retention policy to
// the claims with higher ordinals.
func (p *planner) updateClaims(set *appsv1.StatefulSet, task *clusterpb.TaskSpec, pods uint32, r *verdict.Report) {
	if n := int(pods) * len(set.Spec.VolumeClaimTemplates); n > maxClaims {
		r.Reject(field.NewPath("spec", "replicas"), "%d pods need %d claims: at most %d are allowed", pods, n, maxClaims)
		return
	}
	for i := range set.Spec.VolumeClaimTemplates {
		template := &set.Spec.VolumeClaimTemplates[i]
		static := kubename.IsStatic(mountLabels(task, set, template))
		path := field.NewPath("spec", "volumeClaimTemplates").Index(i).Child("spec")
		for ordinal := range int(pods) {
			claim := objects.Get[*corev1.PersistentVolumeClaim](p.objects, names.Claim(template.Name, set.Name, strconv.Itoa(ordinal)))
			if claim == nil {
				claim = p.generateClaim(set, template, ordinal)
				p.declareClaim(claim, static && p.storage().Requests(claim), path, r)
				p.store(claim)
			}
			checkClaim(p.storage(), claim, path, r)
		}
	}
	if retention(set).WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType {
		before := p.maxPods(set)
		p.discardClaims(set, func(ordinal uint32, _ *corev1.PersistentVolumeClaim) bool {
			return pods <= ordinal && ordinal < before && !p.isDeletedOrphan(set, ordinal)
		})
	}
}

// maxPods returns the number of pods that a StatefulSet could have before the write.
func (p *planner) maxPods(set *appsv1.StatefulSet) uint32 {
	live := p.services[names.Service(set.Namespace, kinds.StatefulSets, set.Name)]
	if live == nil {
		return 0
	}
	return max(spec.Replicas(live.GetSpec()), autoscale.Policy(live).GetMax())
}

// discardOwnClaims deletes the claims of a StatefulSet's pods, and the claims that the StatefulSet created for earlier
// pods.
func (p *planner) discardOwnClaims(set *appsv1.StatefulSet) {
	pods := p.maxPods(set)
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
				p.discardClaim(claim)
			}
		}
	}
}

// discardClaim deletes a StatefulSet's claim. If another workload refers to it, the claim only becomes Terminating, and
// the API server deletes it once no pod uses it.
func (p *planner) discardClaim(claim *corev1.PersistentVolumeClaim) {
	if !slices.ContainsFunc(p.objects.All(), func(obj kinds.Object) bool {
		w, ok := asWorkload(obj)
		return ok && podspec.Uses(&w.Template.Spec, p.objects, kinds.PersistentVolumeClaims, claim.Name)
	}) {
		p.discard(claim)
		return
	}
	claim = claim.DeepCopy()
	claim.DeletionTimestamp = cmp.Or(claim.DeletionTimestamp, &metav1.Time{Time: p.now})
	p.store(claim)
}
