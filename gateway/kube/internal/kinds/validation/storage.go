package validation

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func accessModes(r *report, path *field.Path, modes []corev1.PersistentVolumeAccessMode) {
	for _, mode := range modes {
		oneOf(r, path, mode, corev1.ReadOnlyMany, corev1.ReadWriteMany, corev1.ReadWriteOnce, corev1.ReadWriteOncePod)
	}
	r.forbidIf(len(modes) > 1 && slices.Contains(modes, corev1.ReadWriteOncePod), path, "may not use ReadWriteOncePod with other access modes")
}

func persistentVolume(r *report, path *field.Path, spec *corev1.PersistentVolumeSpec) {
	r.require(len(spec.AccessModes) > 0, path.Child("accessModes"), "")
	accessModes(r, path.Child("accessModes"), spec.AccessModes)
	capacity := path.Child("capacity")
	r.require(len(spec.Capacity) > 0, capacity, "")
	if size, ok := spec.Capacity[corev1.ResourceStorage]; !ok || len(spec.Capacity) > 1 {
		r.add(field.NotSupported(capacity, spec.Capacity, []corev1.ResourceName{corev1.ResourceStorage}))
	} else {
		invalidIf(r, size.Sign() <= 0, capacity.Key("storage"), size.String(), "must be greater than zero")
	}
	oneOf(r, path.Child("persistentVolumeReclaimPolicy"), spec.PersistentVolumeReclaimPolicy, "Delete", "Recycle", "Retain")
	affinity := path.Child("nodeAffinity")
	if a := spec.NodeAffinity; a != nil && r.require(a.Required != nil, affinity.Child("required"), "must specify required node constraints") {
		nodeSelector(r, affinity.Child("required"), a.Required)
	}
	exactlyOne(r, path, &spec.PersistentVolumeSource, "volume")
	switch {
	case spec.HostPath != nil:
		volumeSource(r, path, &corev1.VolumeSource{HostPath: spec.HostPath})
	case spec.Local != nil:
		required(r, path.Child("local", "path"), spec.Local.Path, noBacksteps)
		r.require(spec.NodeAffinity != nil, affinity, "Local volume requires node affinity")
	case spec.NFS != nil:
		r.require(spec.NFS.Server != "", path.Child("nfs", "server"), "")
		r.require(spec.NFS.Path != "", path.Child("nfs", "path"), "")
		invalidIf(r, !strings.HasPrefix(spec.NFS.Path, "/"), path.Child("nfs", "path"), spec.NFS.Path, "must be an absolute path")
	}
	optional(r, path.Child("storageClassName"), spec.StorageClassName, dnsSubdomain)
	optionalOneOf(r, path.Child("volumeMode"), spec.VolumeMode, corev1.PersistentVolumeBlock, corev1.PersistentVolumeFilesystem)
}

func persistentVolumeChanges(r *report, path *field.Path, spec, old *corev1.PersistentVolumeSpec) {
	r.forbidIf(!equality.Semantic.DeepEqual(spec.PersistentVolumeSource, old.PersistentVolumeSource), path.Child("persistentvolumesource"),
		"spec.persistentvolumesource is immutable after creation")
	if old.NodeAffinity != nil {
		immutable(r, field.NewPath("nodeAffinity"), spec.NodeAffinity, old.NodeAffinity)
	}
}

func storageClass(r *report, class *storagev1.StorageClass) {
	r.require(class.Provisioner != "", field.NewPath("provisioner"), "")
	optionalOneOf(r, field.NewPath("reclaimPolicy"), class.ReclaimPolicy, "Delete", "Retain")
	optionalOneOf(r, field.NewPath("volumeBindingMode"), class.VolumeBindingMode, "Immediate", "WaitForFirstConsumer")
}
