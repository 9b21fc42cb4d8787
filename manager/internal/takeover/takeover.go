// Package takeover decides whether a task on a down node may run beside its replacement. The orchestrators that create,
// start and stop replacements share these rules.
//
// A node that is marked down may only have lost its session. The replacement of a stateless task therefore starts
// first, and the old task keeps its desired state until the replacement serves.
package takeover

import (
	"cmp"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

// IsStateless reports whether t and its replacement are interchangeable. They are not in a job, an ordered service or a
// bare Pod, or if the spec of the service or of t has a single writer. The update order does not matter, because a
// partitioned node keeps its task running in either order.
func IsStateless(svc *clusterpb.Service, t *clusterpb.Task) bool {
	s := svc.GetSpec()
	own := &clusterpb.ServiceSpec{Mode: s.GetMode(), Task: t.GetSpec()}
	hasWriter := len(spec.SingleWriterStorage(s)) > 0 || len(spec.SingleWriterStorage(own)) > 0
	return !spec.IsJob(s) && !spec.IsOrdered(s) && !kubepod.IsBare(svc) && !hasWriter
}

// StartsFirst reports whether the held task t may start although its predecessor has not been requested to stop. It may
// if the predecessor's node is down, or has returned and must give up the task anyway.
func StartsFirst(c *clusterpb.Cluster, svc *clusterpb.Service, t, old *clusterpb.Task, nodes slot.Nodes) bool {
	isElsewhere := t.GetNodeId() != "" && t.GetNodeId() != old.GetNodeId()
	if !isElsewhere || !slot.StandsBy(t, old) || !IsStateless(svc, old) {
		return false
	}
	if n, _ := nodes(old.GetNodeId()); lifecycle.Down(n) {
		// A leader without the feature stops an outdated task only while its held successor is still READY.
		isUpdate := t.GetSpecVersion() != old.GetSpecVersion() && slot.NewDates(svc, nodes).OutOfDate(old)
		return !isUpdate || feature.StaleNodes.In(c)
	}
	mustLeave := cmp.Or(slot.Drained(old, nodes), slot.Expelled(old, svc, nodes), slot.Misplaced(old, svc, nodes)) != ""
	return mustLeave && slot.Overlaps(svc) && t.GetSpecVersion() == old.GetSpecVersion()
}
