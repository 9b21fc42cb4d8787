package converge

import (
	"testing"
	"time"

	"github.com/muster/muster/internal/task/servicetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// In TestTaskOnDownNode, the first task is on the down node.
func TestTaskOnDownNode(t *testing.T) {
	global := servicetest.Service(1, 1, none)
	global.Spec.Mode = &clusterpb.ServiceSpec_Global{Global: new(clusterpb.GlobalMode)}
	afterRollback := servicetest.Service(1, 2, rolledBack)
	for name, tt := range map[string]struct {
		svc   *clusterpb.Service
		goal  Goal
		tasks string
		want  Verdict
	}{
		"no replacement yet":           {tasks: "1:running@1", want: Waiting},
		"replacement is pending":       {tasks: "1:running@1 1:pending@1", want: Waiting},
		"replacement is starting":      {tasks: "1:running@1 1:starting@1", want: Waiting},
		"replacement has just failed":  {tasks: "1:running@1 1:failed@1", want: Waiting},
		"replacement is restarted":     {tasks: "1:running@1 1:failed@1. 1:ready@1", want: Waiting},
		"replacement is not restarted": {tasks: "1:running@1 1:failed@1.", want: Ended},
		"replacement serves":           {tasks: "1:running@1 1:running@1", want: Converged},
		"update has completed":         {svc: servicetest.Service(1, 2, completed), tasks: "1:running@2", want: Waiting},
		"scaled, newer replacement":    {svc: afterRollback, goal: Goal{Before: afterRollback}, tasks: "1:running@1 1:starting@2", want: Waiting},
		"global service":               {svc: global, tasks: "1:running@1", want: Converged},
	} {
		t.Run(name, func(t *testing.T) {
			if tt.svc == nil {
				tt.svc = servicetest.Service(1, 1, none)
			}
			message := servicetest.Routed(tt.svc, servicetest.ParseTasks(t, tt.tasks))
			message.Tasks[0].NodeId, message.DownNodes = "down", []string{"down"}
			got := NewTracker(tt.goal).Look(new(Assembler).Add(message), servicetest.Start.Add(time.Hour))
			if got.Verdict != tt.want {
				t.Errorf("verdict = %d, want %d; report %+v", got.Verdict, tt.want, got)
			}
		})
	}
}
