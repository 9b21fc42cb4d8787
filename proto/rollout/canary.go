package rollout

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// IsOnTrial reports whether t is a canary that receives no traffic: an unpromoted blue-green
// canary, or a canary of a rollout that was rolled back or superseded. Other canaries share the
// traffic. svc is nil if the service was removed.
func IsOnTrial(svc *clusterpb.Service, t *clusterpb.Task) bool {
	return t.GetCanary() && (t.GetSpecVersion() != svc.GetSpecVersion() || IsBlueGreen(svc))
}

// TakeOver returns the effect of canary promotion on the service's tasks. The tasks in the "promoted" result stop being
// canaries and take over their slots. The tasks in the "replaced" result are stopped. Both happen in one step, so that
// traffic never goes to both sets at once.
//
// If a canary is not serving right now, its old task keeps running, and the updater handles that slot later. In
// a blue-green rollout all old tasks stop together instead, provided that at least one canary is serving.
func TakeOver(svc *clusterpb.Service, tasks []*clusterpb.Task) (promoted, replaced []*clusterpb.Task) {
	taken, serves := make(map[uint32]bool), false // taken records, by slot, whether the old tasks stop
	for _, t := range tasks {
		if !t.GetCanary() || t.GetSpecVersion() != svc.GetSpecVersion() {
			continue
		}
		serving := lifecycle.Serving(t)
		serves = serves || serving
		taken[t.GetSlot()] = taken[t.GetSlot()] || serving || IsBlueGreen(svc)
		promoted = append(promoted, t)
	}
	for _, t := range tasks {
		if serves && taken[t.GetSlot()] && t.GetSpecVersion() != svc.GetSpecVersion() && lifecycle.Wanted(t) {
			replaced = append(replaced, t)
		}
	}
	return promoted, replaced
}
