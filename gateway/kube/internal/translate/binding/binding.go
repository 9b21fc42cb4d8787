// Package binding matches PersistentVolumeClaims with PersistentVolumes, by the rules of Kubernetes' volume controller.
// It does no I/O. See ../DESIGN.md.
package binding

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
)

type (
	claim  = corev1.PersistentVolumeClaim
	volume = corev1.PersistentVolume
)

// Inventory contains the storage objects of all namespaces. They are shared and must not be modified.
type Inventory struct {
	// Claims are ordered from oldest to newest.
	Claims []*claim

	volumes []*volume // best match first
	// classes contains the storage classes that have no provisioner.
	classes map[string]bool
	// provisioned contains the classes whose claims get a volume of their own, by name.
	provisioned map[string]*storagev1.StorageClass
	// bound contains the names of the volumes that a claim is bound to.
	bound map[string]bool
}

// New returns the inventory of the objects that list returns for each resource.
func New(list func(resource string) []kinds.Object) *Inventory {
	// Kubernetes' documentation uses the two named classes for existing data, and manifests copy them from there.
	inv := &Inventory{classes: map[string]bool{"": true, "manual": true, "local-storage": true}, bound: make(map[string]bool)}
	inv.provisioned = make(map[string]*storagev1.StorageClass)
	for _, obj := range slices.Concat(list(kinds.PersistentVolumeClaims), list(kinds.PersistentVolumes), list(kinds.StorageClasses)) {
		switch obj := obj.(type) {
		case *claim:
			inv.Claims = append(inv.Claims, obj)
			if IsBound(obj) {
				inv.bound[obj.Spec.VolumeName] = true
			}
		case *volume:
			inv.volumes = append(inv.volumes, obj)
			inv.classes[obj.Spec.StorageClassName] = true
		case *storagev1.StorageClass: // after the volumes, so that it overrides their entries
			if inv.classes[obj.Name] = !Provisions(obj); Provisions(obj) {
				inv.provisioned[obj.Name] = obj
			}
		}
	}
	delete(inv.classes, verdict.StorageClass)
	slices.SortFunc(inv.Claims, func(a, b *claim) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), compareNumbered(a.Name, b.Name))
	})
	slices.SortFunc(inv.volumes, func(a, b *volume) int {
		return cmp.Or(cmp.Compare(len(a.Spec.AccessModes), len(b.Spec.AccessModes)),
			a.Spec.Capacity.Storage().Cmp(*b.Spec.Capacity.Storage()), compareNumbered(a.Name, b.Name))
	})
	return inv
}

// compareNumbered orders data-2 before data-10, so that a StatefulSet's first pods get volumes first.
func compareNumbered(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// IsStatic reports whether a stored claim is bound to a PersistentVolume or waits for one. Any other claim has a volume
// of its own, and is stored without a status.
func IsStatic(c *claim) bool { return c.Status.Phase != "" }

// IsBound reports whether a stored claim is bound to a PersistentVolume.
func IsBound(c *claim) bool { return c.Status.Phase == corev1.ClaimBound }

// Class returns the storage class of a claim.
func Class(c *claim) string { return ptr.Deref(c.Spec.StorageClassName, verdict.StorageClass) }

// DefaultAnnotation marks the class of the claims that name none.
const DefaultAnnotation = "storageclass.kubernetes.io/is-default-class"

// Provisions reports whether the claims of a class get a volume of their own.
func Provisions(class *storagev1.StorageClass) bool {
	return class.Provisioner != verdict.NoProvisioner
}

// IsRetaining reports whether the volumes of a class outlive their claims.
func IsRetaining(class *storagev1.StorageClass) bool {
	return Provisions(class) && ptr.Deref(class.ReclaimPolicy, "") == corev1.PersistentVolumeReclaimRetain
}

// HasProvisioner reports whether a claim names the built-in class, or a stored class with a provisioner.
func (inv *Inventory) HasProvisioner(c *claim) bool {
	return Class(c) == verdict.StorageClass || inv.provisioned[Class(c)] != nil
}

// Retains reports whether the class of a claim retains its volume.
func (inv *Inventory) Retains(c *claim) bool {
	for name, class := range inv.provisioned {
		if IsRetaining(class) && (name == Class(c) || c.Spec.StorageClassName == nil && class.Annotations[DefaultAnnotation] == "true") {
			return true
		}
	}
	return false
}

// Requests reports whether a new claim requests a PersistentVolume instead of a new, empty volume.
func (inv *Inventory) Requests(c *claim) bool {
	return c.Spec.VolumeName != "" || c.Spec.Selector != nil || inv.classes[Class(c)] ||
		slices.ContainsFunc(inv.volumes, func(v *volume) bool { return RefersTo(v, c) }) || inv.Match(c) != nil
}

// RefersTo reports whether a volume's claimRef has a claim's name. It may refer to an earlier claim of that name.
func RefersTo(v *volume, c *claim) bool {
	ref := v.Spec.ClaimRef
	return ref != nil && ref.Namespace == c.Namespace && ref.Name == c.Name
}

// IsReserved reports whether a volume's claimRef has a claim's name and UID.
func IsReserved(v *volume, c *claim) bool { return RefersTo(v, c) && v.Spec.ClaimRef.UID == c.UID }

// Match returns the volume that a claim is bound to or should be bound to, or nil.
func (inv *Inventory) Match(c *claim) *volume {
	var named, free *volume
	for _, v := range inv.volumes {
		switch {
		case c.Spec.VolumeName != "" && c.Spec.VolumeName != v.Name, !IsBound(c) && inv.bound[v.Name]:
		case IsBound(c), IsReserved(v, c):
			return v
		case !Fits(v, c):
		case RefersTo(v, c):
			named = cmp.Or(named, v)
		case free == nil && (c.Spec.VolumeName != "" || !inv.isRequestedByName(v)):
			free = v
		}
	}
	return cmp.Or(named, free)
}

func (inv *Inventory) isRequestedByName(v *volume) bool {
	return slices.ContainsFunc(inv.Claims, func(c *claim) bool { return c.Spec.VolumeName == v.Name && Fits(v, c) })
}

// Fits reports whether a volume is available to a claim and meets its requirements.
func Fits(v *volume, c *claim) bool {
	lacks := func(mode corev1.PersistentVolumeAccessMode) bool { return !slices.Contains(v.Spec.AccessModes, mode) }
	switch {
	case v.DeletionTimestamp != nil, slices.ContainsFunc(c.Spec.AccessModes, lacks), v.Spec.Capacity.Storage().Cmp(*c.Spec.Resources.Requests.Storage()) < 0:
		return false
	case v.Spec.ClaimRef != nil:
		return RefersTo(v, c) && v.Spec.ClaimRef.UID == ""
	case c.Spec.VolumeName == "" && c.Spec.Selector != nil && !objects.Matches(c.Spec.Selector, v.Labels):
		return false
	}
	// The default class provisions nothing for a claim that selects a volume, so such a claim may omit the class.
	selects := c.Spec.VolumeName != "" || c.Spec.Selector != nil
	return v.Spec.StorageClassName == Class(c) || selects && c.Spec.StorageClassName == nil && v.Spec.StorageClassName == ""
}
