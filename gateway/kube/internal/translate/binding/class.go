package binding

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
)

const (
	// DefaultAnnotation marks the class of the claims that name none.
	DefaultAnnotation = "storageclass.kubernetes.io/is-default-class"
	// LocalPath is k3s' class. It is built in, and a stored class of that name replaces it.
	LocalPath = "local-path"
)

// BuiltinClasses returns the classes that need no document.
func BuiltinClasses() []*storagev1.StorageClass {
	class := func(name, provisioner string, mode storagev1.VolumeBindingMode) *storagev1.StorageClass {
		return &storagev1.StorageClass{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Provisioner: provisioner, ReclaimPolicy: new(corev1.PersistentVolumeReclaimDelete),
			VolumeBindingMode: &mode, AllowVolumeExpansion: new(true),
		}
	}
	return []*storagev1.StorageClass{
		class(verdict.StorageClass, "muster/volume", storagev1.VolumeBindingImmediate),
		class(LocalPath, "rancher.io/local-path", storagev1.VolumeBindingWaitForFirstConsumer),
	}
}

// Class returns the storage class of a claim.
func Class(c *claim) string { return ptr.Deref(c.Spec.StorageClassName, verdict.StorageClass) }

// Provisions reports whether the claims of a class get a volume of their own.
func Provisions(class *storagev1.StorageClass) bool {
	return class.Provisioner != verdict.NoProvisioner
}

// IsRetaining reports whether the volumes of a class outlive their claims.
func IsRetaining(class *storagev1.StorageClass) bool {
	return Provisions(class) && ptr.Deref(class.ReclaimPolicy, "") == corev1.PersistentVolumeReclaimRetain
}

// IsDefault reports whether a class is marked as the default. The mark has no effect on a class without a provisioner.
func IsDefault(class *storagev1.StorageClass) bool {
	return Provisions(class) && class.Annotations[DefaultAnnotation] == "true"
}

// SetDefaultClass gives a new claim without a class the newest stored default class. A claim that selects a volume needs
// no provisioner, and stays unchanged.
func (inv *Inventory) SetDefaultClass(c *claim) {
	if c.Spec.StorageClassName == nil && !selects(c) && inv.defaultClass != "" {
		c.Spec.StorageClassName = new(inv.defaultClass)
	}
}

// HasProvisioner reports whether a claim's class exists and has a provisioner.
func (inv *Inventory) HasProvisioner(c *claim) bool { return inv.provisioned[Class(c)] != nil }

// Retains reports whether the class of a claim retains its volume.
func (inv *Inventory) Retains(c *claim) bool {
	for name, class := range inv.provisioned {
		if IsRetaining(class) && (name == Class(c) || c.Spec.StorageClassName == nil && IsDefault(class)) {
			return true
		}
	}
	return false
}

// Namesake returns a volume for which [Inventory.IsNamesake] holds, or nil.
func (inv *Inventory) Namesake(c *claim) *volume {
	if i := slices.IndexFunc(inv.volumes, func(v *volume) bool { return inv.IsNamesake(v, c) }); i >= 0 {
		return inv.volumes[i]
	}
	return nil
}

// IsNamesake reports whether a volume is named after a claim, and only the default class keeps the two apart. Their
// author has then probably relied on another cluster's default.
func (inv *Inventory) IsNamesake(v *volume, c *claim) bool {
	hasDefault := c.Spec.StorageClassName == nil || inv.defaultClass != "" && Class(c) == inv.defaultClass
	reclassed := *c
	reclassed.Spec.StorageClassName = &v.Spec.StorageClassName
	return hasDefault && slices.Equal(stem(v.Name), stem(c.Name)) && Fits(v, &reclassed)
}

// stem returns the words that "db-pv-volume" and "db-pvc" have in common.
func stem(name string) []string {
	return slices.DeleteFunc(strings.Split(name, "-"), func(word string) bool {
		return slices.Contains([]string{"pv", "pvc", "volume", "claim"}, word)
	})
}
