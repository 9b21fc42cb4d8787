package translate

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
)

// provisionBatch limits the claims of one write, so that it fits in a log entry.
const provisionBatch = 100

// lateClaims returns the unused claims that give up their own volumes for PersistentVolumes. Pods wait for the claims
// in needed.
func lateClaims(s State, needed []*corev1.PersistentVolumeClaim) (claims []*corev1.PersistentVolumeClaim) {
	inv := binding.New(s.List)
	for _, claim := range inv.Claims {
		if inv.RequestsLate(claim) && !s.IsUsed(claim) && (slices.Contains(needed, claim) || !inv.WaitsForPod(claim)) {
			inv.Promise(claim)
			claims = append(claims, claim)
		}
	}
	return claims
}

// LateBindings returns the writes that replace the own volumes of unused claims with placeholders. They are part of [Due].
func LateBindings(s State) []Write { return placeholders(lateClaims(s, nil)) }

func placeholders(claims []*corev1.PersistentVolumeClaim) (writes []Write) {
	for _, claim := range claims {
		writes = append(writes, Write{Object: claim, apply: func(p *planner, _ kinds.Object) {
			pending := claim.DeepCopy()
			p.declarePlaceholder(pending)
			p.store(pending)
		}})
	}
	return writes
}

// Provisions returns the writes after which these unprovisioned claims keep their own volumes, and their pods can start.
// A claim that has a PersistentVolume gets a placeholder instead. The rules of [Due] apply.
func Provisions(s State, claims []*corev1.PersistentVolumeClaim) []Write {
	late, byNamespace := lateClaims(s, claims), make(map[string][]*corev1.PersistentVolumeClaim)
	writes := placeholders(late)
	for _, claim := range claims {
		if !slices.Contains(late, claim) {
			provisioned := claim.DeepCopy()
			provisioned.Status = binding.Never.Status()
			byNamespace[claim.Namespace] = append(byNamespace[claim.Namespace], provisioned)
		}
	}
	for _, list := range byNamespace {
		for batch := range slices.Chunk(list, provisionBatch) {
			writes = append(writes, Write{Object: batch[0], apply: func(p *planner, _ kinds.Object) {
				for _, claim := range batch {
					p.store(claim)
				}
			}})
		}
	}
	return writes
}
