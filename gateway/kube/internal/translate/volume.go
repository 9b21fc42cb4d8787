package translate

import (
	"cmp"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// checkVolume rejects a PersistentVolume that no node could mount.
func checkVolume(v *corev1.PersistentVolume, r *verdict.Report) {
	at := field.NewPath("spec")
	dir := binding.Directory(v)
	if dir == "" && v.Spec.NFS == nil && len(r.Errors) == 0 { // an empty source has no verdict
		r.Reject(at, "not supported: use hostPath, local or nfs")
	}
	if dir != "" && !path.IsAbs(dir) {
		r.Reject(at, "the path %q is relative: use an absolute path on the node", dir)
	}
	directories := []corev1.HostPathType{corev1.HostPathUnset, corev1.HostPathDirectory, corev1.HostPathDirectoryOrCreate}
	if host := v.Spec.HostPath; host != nil && !slices.Contains(directories, valueOr(host.Type, "")) {
		r.Reject(at.Child("hostPath", "type"), "not supported: use a directory, or a hostPath volume in the pod")
	}
	if len(r.Errors) > 0 {
		return
	}
	d := binding.BoundVolume(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "any", Name: "claim"}}, v)
	r.Check(at, cmp.Or(spec.ValidateVolume(d.GetSpec()), spec.ValidateVolumePolicy(d.GetSpec(), d.GetPolicy())))
	if dir != "" && len(d.GetPolicy().GetNodeSelectors()) == 0 {
		r.Warn(at.Child("nodeAffinity"), "the volume is the directory on the node where its first pod runs: if one of several nodes has the data, select that node")
	}
}

// checkClaimsOf warns if a write of a PersistentVolume does not have the expected effect on claims. old is nil on creation.
func (p *planner) checkClaimsOf(v, old *corev1.PersistentVolume) {
	inv, r, at := p.storage(), &p.report, field.NewPath("spec")
	if old != nil {
		same := slices.Equal(v.Spec.MountOptions, old.Spec.MountOptions) && equality.Semantic.DeepEqual(v.Spec.NodeAffinity, old.Spec.NodeAffinity)
		if !same && slices.ContainsFunc(inv.Claims, func(c *corev1.PersistentVolumeClaim) bool { return binding.IsReserved(old, c) }) {
			r.Warn(at, "the new mountOptions and nodeAffinity apply only to the volume's next claim")
		}
		return
	}
	if ref := v.Spec.ClaimRef; ref != nil && ref.UID != "" {
		r.Warn(at.Child("claimRef", "uid"), "no new claim has this UID: remove it to bind a claim by its name")
	}
	takes := func(c *corev1.PersistentVolumeClaim) bool {
		isNext := c.Status.Phase == corev1.ClaimPending && binding.Fits(v, c) && (c.Spec.VolumeName == "" || c.Spec.VolumeName == v.Name)
		return isNext || binding.Admits(c, v) && !p.isUsed(c)
	}
	if slices.ContainsFunc(inv.Claims, takes) {
		return
	}
	for _, c := range inv.Claims {
		if !binding.IsStatic(c) && (binding.RefersTo(v, c) || binding.Fits(v, c) || inv.IsNamesake(v, c)) {
			r.Warn(at, "the claim %s/%s keeps the volume that it already has: to use this one, create a claim with volumeName %s", c.Namespace, c.Name, v.Name)
			return
		}
	}
}

func checkClass(class *storagev1.StorageClass, r *verdict.Report) {
	switch provisions := binding.Provisions(class); {
	case provisions && len(class.Parameters)+len(class.MountOptions)+len(class.AllowedTopologies) > 0:
		r.Warn(field.NewPath("provisioner"), "parameters, mountOptions and allowedTopologies are ignored: a volume is a directory in a node's state directory")
	case !provisions && class.Annotations[binding.DefaultAnnotation] == "true":
		r.Warn(field.NewPath("metadata", "annotations").Key(binding.DefaultAnnotation), "ignored: a claim without a storageClassName gets a new, empty volume")
	}
}

// AffectsBindings reports whether a write of a resource's object usually needs a call of [Due] to bind or update claims.
func AffectsBindings(resource string) bool {
	return resource == kinds.StorageClasses || resource == kinds.PersistentVolumes || resource == kinds.PersistentVolumeClaims || resource == kinds.StatefulSets
}

// bindings returns the next step for each claim that has a matching PersistentVolume.
func bindings(s State) (writes []Write) {
	inv := binding.New(s.List)
	for _, claim := range inv.Claims {
		if !binding.IsStatic(claim) {
			continue
		}
		switch v := inv.Match(claim).DeepCopy(); {
		case v == nil:
		case !binding.IsReserved(v, claim):
			v.Spec.ClaimRef = &corev1.ObjectReference{APIVersion: "v1", Kind: kinds.Of(claim).Kind, Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID}
			writes = append(writes, Write{Object: v})
		case !binding.IsBound(claim):
			writes = append(writes, bind(claim.DeepCopy(), v))
		case binding.Directory(v) != "":
			if node := s.NodeWith(names.Volume(claim.Namespace, claim.Name), binding.Directory(v)); node != "" && node != v.Annotations[binding.NodeAnnotation] {
				metav1.SetMetaDataAnnotation(&v.ObjectMeta, binding.NodeAnnotation, node)
				writes = append(writes, Write{Object: v})
			}
		}
	}
	return writes
}

// bind returns the write that replaces a claim's placeholder with the volume that is reserved for it.
func bind(claim *corev1.PersistentVolumeClaim, v *corev1.PersistentVolume) Write {
	claim.Spec.VolumeName = v.Name
	claim.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound, AccessModes: v.Spec.AccessModes, Capacity: v.Spec.Capacity}
	return Write{Object: claim, apply: func(p *planner, obj kinds.Object) {
		p.store(obj)
		p.remove(clusterpb.ObjectRef_KIND_VOLUME, names.Volume(claim.Namespace, claim.Name))
		p.declared().Volumes = append(p.declared().Volumes, binding.BoundVolume(claim, v))
	}}
}
