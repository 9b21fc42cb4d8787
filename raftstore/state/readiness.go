package state

import (
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// recordReadiness dates a change of a Kubernetes pod's readiness. Reports are coalesced, so a pod that is ready before
// and after a restart was unready in between.
func (tx *tx) recordReadiness(t, old *clusterpb.Task) {
	if !pod.IsKubernetes(t.GetSpec()) || !feature.ReadinessTimes.In(tx.cluster.one()) {
		return
	}
	before, after := old.GetStatus(), t.GetStatus()
	ready := kubepod.ReportsReady(after)
	if ready != kubepod.ReportsReady(before) || ready && pod.Restarts(after) > pod.Restarts(before) {
		t.ReadyChangedAt = tx.stamp
	}
}
