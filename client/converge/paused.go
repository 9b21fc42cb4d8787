package converge

import (
	"fmt"

	controlpb "github.com/muster/muster/proto/control/v1"
)

// evaluatePaused evaluates a view of a service that was paused with --to-zero. The service has converged once its tasks
// have stopped.
func evaluatePaused(goal Goal, v *controlpb.FollowServiceResponse) Report {
	r := Report{Idle: true, Running: int(v.GetStopping())}
	if svc := v.GetService(); r.Running == 0 && svc.GetVersion() >= goal.Version {
		r.Verdict, r.Message = Converged, fmt.Sprintf(`paused; no task runs until "muster service resume %s"`, svc.GetSpec().GetName())
	}
	return r
}
