package binding

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/internal/kube/kubeclaim"
)

// manifestTime is the longest time between the creation of two objects that count as parts of one manifest.
const manifestTime = time.Minute

// Late selects the PersistentVolumes that may still replace a claim's own volume. The values are stored.
type Late string

const (
	// Never applies to a provisioned claim, and to every claim that was created before state format 6.
	Never Late = ""
	// Named admits only a volume whose claimRef names the claim, because the claim's author may not use any other.
	Named Late = "NamedVolumes"
	// Matching also admits a volume that matches the claim. It applies to the claims of admins.
	Matching Late = "MatchingVolumes"
)

// LateOf returns the setting of a stored claim.
func LateOf(c *claim) Late {
	for _, condition := range c.Status.Conditions {
		if condition.Type == kubeclaim.Unprovisioned {
			return Late(condition.Reason)
		}
	}
	return Never
}

// Status returns the status that a claim with a volume of its own is stored with.
func (l Late) Status() (s corev1.PersistentVolumeClaimStatus) {
	if l != Never {
		s.Conditions = []corev1.PersistentVolumeClaimCondition{{Type: kubeclaim.Unprovisioned, Status: corev1.ConditionTrue, Reason: string(l)}}
	}
	return s
}

// Admits reports whether a claim gives up its own volume for v, provided that its own volume is unused.
func Admits(c *claim, v *volume) bool {
	switch late := LateOf(c); {
	case c.DeletionTimestamp != nil:
		return false
	case late == Matching:
		return RefersTo(v, c) || Fits(v, c)
	default:
		return late == Named && RefersTo(v, c) && Fits(v, c)
	}
}

// RequestsLate reports whether a claim gives up its own volume and waits for a PersistentVolume, provided that its own
// volume is unused.
func (inv *Inventory) RequestsLate(c *claim) bool {
	if LateOf(c) == Never || c.DeletionTimestamp != nil {
		return false
	}
	if LateOf(c) == Matching {
		return inv.isDeclaredStatic(c)
	}
	v := inv.Match(c)
	return v != nil && Admits(c, v)
}

// WaitsForPod reports whether a claim takes its match only once a pod needs it, as with WaitForFirstConsumer. A volume
// that is much younger than the claim and does not name it is probably meant for a claim that follows.
func (inv *Inventory) WaitsForPod(c *claim) bool {
	v := inv.Match(c)
	return v != nil && inv.HasProvisioner(c) && !RefersTo(v, c) && v.CreationTimestamp.Sub(c.CreationTimestamp.Time) > manifestTime
}
