package engine

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestHealthSurvivesADaemonRestartButNotAnExit(t *testing.T) {
	run(t, func(r *rig) {
		expectHealth := func(c *standalonepb.Container, want clusterpb.HealthStatus_State) {
			r.Helper()
			if got := c.GetStatus().GetHealth().GetState(); got != want {
				r.Fatalf("the health is %v, want %v", got, want)
			}
		}
		id := r.started("web", r.main(`health{test:["CMD", "probe"] start_period{seconds:3600}}`))
		expectHealth(r.expect(id, running, 0), clusterpb.HealthStatus_STATE_STARTING)
		time.Sleep(time.Minute)
		r.halt()
		r.checkCode = 1
		r.boot()
		expectHealth(r.expect(id, running, 0), clusterpb.HealthStatus_STATE_HEALTHY)
		time.Sleep(2 * time.Minute) // failures count, because the first success has ended the start period
		expectHealth(r.expect(id, running, 0), clusterpb.HealthStatus_STATE_UNHEALTHY)

		r.with(func() { r.checkCode = 0 })
		time.Sleep(time.Minute)
		r.exit(id, 0)
		expectHealth(r.expect(id, exited, 0), clusterpb.HealthStatus_STATE_UNHEALTHY)
	})
}
