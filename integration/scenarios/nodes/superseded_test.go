package nodes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// TestSupersededCommands checks the result of a waiting command when a second command changes its service.
func TestSupersededCommands(t *testing.T) {
	for _, tt := range []struct {
		first, second string
		status        int
		message       string
	}{
		{"update --image app:2 web", "update -d --image app:3 web", command.ExitFailure, "superseded by another update to image app:3"},
		{"update --image app:2 web", "update -d --image app:1 web", command.ExitFailure, "superseded by another update to image app:1"},
		{"update --image app:2 web", "rollback -d web", command.ExitRolledBack, "superseded by a rollback to image app:1"},
		{"update --image app:2 web", "pause -d --to-zero web", command.ExitFailure, "superseded by \"muster service pause --to-zero\""},
		{"restart web", "update -d --env-add KEY=hunter2 web", command.ExitFailure, "superseded by another update that changed task.env"},
		{"rollback web", "update -d --image app:3 web", command.ExitFailure, "superseded by another update to image app:3"},
		{"wait web", "update -d --image app:3 web", command.ExitFailure, "superseded by another update to image app:3"},
		{"scale web=4", "scale -d web=1", command.ExitFailure, "superseded by a change of the replica count to 1"},
		{"update --image app:2 web", "scale -d web=3", command.ExitOK, "converged"},
		{"update --image app:2 web", "restart -d web", command.ExitOK, "converged"},
		{"scale web=4", "update -d --image app:3 web", command.ExitOK, "converged"},
	} {
		t.Run(tt.first+", "+tt.second, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
				scenario.RunOnM1(ctx, c, "service create --name web --replicas 2 app:0", "service update --image app:1 web")
				if tt.first == "wait web" {
					scenario.RunOnM1(ctx, c, "service restart -d web")
				}
				m := c.Leader()
				done := make(chan struct{})
				go func() {
					defer close(done)
					r := m.Muster(ctx, strings.Fields("service "+tt.first)...)
					if r.Status != tt.status || !strings.Contains(r.Err, tt.message) || strings.Contains(r.Err, "hunter2") {
						t.Errorf("exit status %d, want %d and %q:\n%s", r.Status, tt.status, tt.message, r.Err)
					}
				}()
				time.Sleep(time.Second)
				scenario.RunOnM1(ctx, c, "service "+tt.second)
				<-done
			})
		})
	}
}
