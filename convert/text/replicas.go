package text

import (
	"fmt"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/autoscale"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
)

// Replicas formats "RUNNING/DESIRED", followed by other settings that affect the service's task
// count.
func Replicas(v *controlpb.ServiceView) string {
	svc := v.GetService()
	replicas := fmt.Sprintf("%d/%d", v.GetRunning(), v.GetDesired())
	switch n := svc.GetSpec().GetTask().GetPlacement().GetMaxPerNode(); {
	case svc.GetPausedToZero() && svc.GetSpec().GetReplicated() != nil:
		replicas += fmt.Sprintf(" (paused from %d)", spec.Replicas(svc.GetSpec()))
	case svc.GetPausedToZero():
		replicas += " (paused)"
	case svc.GetSpec().GetReplicatedJob() != nil:
		replicas += fmt.Sprintf(" (%d/%d completed)", v.GetCompleted(), spec.Replicas(svc.GetSpec()))
	case svc.GetSpec().GetGlobalJob() != nil:
		replicas += fmt.Sprintf(" (%d/%d completed)", v.GetCompleted(), v.GetCompleted()+v.GetDesired())
	case n > 0:
		replicas += fmt.Sprintf(" (max %d per node)", n)
	}
	if p := autoscale.Policy(svc); p != nil {
		replicas += fmt.Sprintf(" (auto %d-%d)", p.GetMin(), p.GetMax())
	}
	if next := svc.GetJob().GetNextAt(); next != nil {
		replicas += ", next " + human.InZone(next, svc.GetSpec().GetJob().GetTimeZone())
	}
	return replicas
}
