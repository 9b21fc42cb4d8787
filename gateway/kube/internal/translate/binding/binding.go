// Package binding matches PersistentVolumeClaims with PersistentVolumes, by the rules of Kubernetes' volume controller.
// It does no I/O. See ../DESIGN.md.
package binding

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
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
	// defaultClass is the name of the newest stored default class, or "".
	defaultClass string
	// bound contains the names of the volumes that a claim is bound to.
	bound map[string]bool
	// promised contains the pending claim that will get a volume, by the volume's name.
	promised map[string]*claim
}

// New returns the inventory of the objects that list returns for each resource.
func New(list func(resource string) []kinds.Object) *Inventory {
	// Kubernetes' documentation uses the two named classes for existing data, and manifests copy them from there.
	inv := &Inventory{
		classes: map[string]bool{"": true, "manual": true, "local-storage": true}, provisioned: make(map[string]*storagev1.StorageClass),
		bound: make(map[string]bool), promised: make(map[string]*claim),
	}
	classes := BuiltinClasses()
	for _, obj := range slices.Concat(list(kinds.PersistentVolumeClaims), list(kinds.PersistentVolumes), list(kinds.StorageClasses)) {
		switch obj := obj.(type) {
		case *claim:
			inv.Claims = append(inv.Claims, obj)
			if IsBound(obj) {
				inv.bound[obj.Spec.VolumeName] = true
			}
		case *volume:
			inv.volumes = append(inv.volumes, obj)
		case *storagev1.StorageClass:
			classes = append(classes, obj)
		}
	}
	inv.addClasses(classes)
	slices.SortFunc(inv.Claims, func(a, b *claim) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), compareNumbered(a.Name, b.Name))
	})
	slices.SortFunc(inv.volumes, func(a, b *volume) int {
		return cmp.Or(cmp.Compare(len(a.Spec.AccessModes), len(b.Spec.AccessModes)),
			a.Spec.Capacity.Storage().Cmp(*b.Spec.Capacity.Storage()), compareNumbered(a.Name, b.Name))
	})
	for _, c := range inv.Claims {
		if c.Status.Phase == corev1.ClaimPending {
			inv.Promise(c)
		}
	}
	return inv
}

// addClasses adds the oldest class first, so that a stored class replaces a built-in one, and the newest default applies.
func (inv *Inventory) addClasses(classes []*storagev1.StorageClass) {
	slices.SortStableFunc(classes, func(a, b *storagev1.StorageClass) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(b.Name, a.Name))
	})
	for _, class := range classes {
		inv.classes[class.Name] = !Provisions(class)
		if Provisions(class) {
			inv.provisioned[class.Name] = class
		} else {
			delete(inv.provisioned, class.Name)
		}
		if IsDefault(class) {
			inv.defaultClass = class.Name
		}
	}
}

// Promise sets a claim's match aside, so that a later claim does not wait for the same volume instead of getting its own.
func (inv *Inventory) Promise(c *claim) {
	if v := inv.Match(c); v != nil {
		inv.promised[v.Name] = c
	}
}

// compareNumbered orders data-2 before data-10, so that a StatefulSet's first pods get volumes first.
func compareNumbered(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// IsStatic reports whether a stored claim is bound to a PersistentVolume or waits for one. Any other claim has a volume
// of its own, and is stored without a phase.
func IsStatic(c *claim) bool { return c.Status.Phase != "" }

// IsBound reports whether a stored claim is bound to a PersistentVolume.
func IsBound(c *claim) bool { return c.Status.Phase == corev1.ClaimBound }

// Requests reports whether a new claim requests a PersistentVolume instead of a new, empty volume. A class that does not
// exist counts as static if it has a volume that is not meant for another namespace.
func (inv *Inventory) Requests(c *claim) bool {
	inClass := func(v *volume) bool {
		return v.Spec.StorageClassName == Class(c) && (v.Spec.ClaimRef == nil || v.Spec.ClaimRef.Namespace == c.Namespace)
	}
	return inv.isDeclaredStatic(c) || !inv.HasProvisioner(c) && slices.ContainsFunc(inv.volumes, inClass)
}

// isDeclaredStatic reports whether a claim, its class or a volume leaves no doubt that the claim needs a PersistentVolume.
func (inv *Inventory) isDeclaredStatic(c *claim) bool {
	return selects(c) || inv.classes[Class(c)] || slices.ContainsFunc(inv.volumes, func(v *volume) bool { return RefersTo(v, c) }) || inv.Match(c) != nil
}

func selects(c *claim) bool { return c.Spec.VolumeName != "" || c.Spec.Selector != nil }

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
		case free == nil && (c.Spec.VolumeName != "" || !inv.isForOther(v, c)):
			free = v
		}
	}
	return cmp.Or(named, free)
}

// isForOther reports whether a volume is promised to a claim other than c, or a claim requests it by name.
func (inv *Inventory) isForOther(v *volume, c *claim) bool {
	if other := inv.promised[v.Name]; other != nil && (other.Namespace != c.Namespace || other.Name != c.Name) {
		return true
	}
	return slices.ContainsFunc(inv.Claims, func(other *claim) bool { return other.Spec.VolumeName == v.Name && Fits(v, other) })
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
	mayOmit := selects(c) && (v.Spec.StorageClassName == "" || v.Spec.StorageClassName == LocalPath)
	return v.Spec.StorageClassName == Class(c) || mayOmit && c.Spec.StorageClassName == nil
}
