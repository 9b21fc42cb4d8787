package rollouts

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// keptPerSingle is the required number of keep-alive requests per single-connection request.
const keptPerSingle = 2.5

// runUnderLoad runs the steps in order, each as a subtest, while a service is under load. Each step repeats until
// enough requests have been made.
func runUnderLoad(t *testing.T, tr *fleet.Traffic, steps []story.Step) {
	t.Helper()
	for _, s := range steps {
		t.Run(s.Name, func(t *testing.T) {
			single, kept, times := tr.Single.SoFar(), tr.Kept.SoFar(), uint64(0)
			for enough := false; !enough; times++ {
				s.Do()
				one, more := tr.Single.SoFar(), tr.Kept.SoFar()
				enough = t.Failed() || one.Requests-single.Requests >= story.MinRequests() && float64(more.Requests-kept.Requests) >= keptPerSingle*float64(story.MinRequests())
			}
			one, more := tr.Single.SoFar(), tr.Kept.SoFar()
			failed := one.Failures - single.Failures + more.Failures - kept.Failures
			t.Logf("%d times in %s: %d requests on new connections, %d on keep-alive connections, %d failed",
				times, (one.Elapsed - single.Elapsed).Round(10*time.Millisecond), one.Requests-single.Requests, more.Requests-kept.Requests, failed)
			if failed > 0 {
				t.Errorf("%d requests failed: %q, %q", failed, one.Examples, more.Examples)
			}
			// Only a stopping server may close keep-alive connections.
			if n := more.Closed - kept.Closed; n > times*s.Stops*tr.Connections {
				t.Errorf("%d keep-alive connections were closed, too many for %d stopped tasks", n, times*s.Stops)
			}
		})
	}
	tr.None()
}

// saturateCPUs keeps the machine's cores busy until the test ends.
func saturateCPUs(t *testing.T) {
	t.Helper()
	for range 4 {
		spin := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
		if err := spin.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := spin.Wait(); err == nil {
				t.Error("the CPU load generator exited early")
			}
		})
	}
}

// healthCheckFlags gives a web server a health check that passes soon after it starts.
var healthCheckFlags = []string{"--health-http", "80", "--health-start-interval", "200ms", "--health-start-period", "10s"}

// TestPlannedActionsDropNothing checks that no planned action on a service or node loses a request,
// with or without a health check.
func TestPlannedActionsDropNothing(t *testing.T) {
	c := fleet.Start(t, 3, 3)
	c.Load(pack.Nginx("nginx:latest"))
	for _, check := range []struct {
		name  string
		flags []string
		steps func(t *testing.T, c *fleet.Fleet) []story.Step
	}{
		{"checked", healthCheckFlags, plannedActions},
		{"unchecked", nil, func(t *testing.T, c *fleet.Fleet) []story.Step {
			t.Helper()
			return plannedActions(t, c)[2:] // skip the daemon restarts, which do not depend on health checks
		}},
	} {
		t.Run(check.name, func(t *testing.T) {
			first := c.Nodes[0]
			first.MustMuster(append(append([]string{
				"service", "create", "-q", "--replicas", "4", "--name", "web", "-p", "8111:80",
				"--update-monitor", "0s", "--rollback-monitor", "0s", "--drain-timeout", "5s",
			}, check.flags...), "nginx:latest")...)
			saturateCPUs(t)
			runUnderLoad(t, story.StartTraffic(c, c.Nodes, ":8111/quiet"), check.steps(t, c))
			first.MustMuster("service", "rm", "web")
		})
	}
}

// plannedActions returns the actions on a service "web" of four replicas.
func plannedActions(t *testing.T, c *fleet.Fleet) []story.Step {
	t.Helper()
	first, version := c.Nodes[0], 0
	update := func(args ...string) func() {
		return func() {
			version++
			first.MustMuster(append(append([]string{"service", "update", "-q", "--env-add", fmt.Sprintf("V=%d", version)}, args...), "web")...)
		}
	}
	return []story.Step{
		{Name: "restart a daemon", Stops: 0, Do: func() {
			c.Nodes[1].Stop()
			c.Nodes[1].Start()
			c.AwaitReady(3)
		}},
		{Name: "change the leader", Stops: 0, Do: func() {
			leader := story.LeaderOf(t, c) // a planned stop transfers leadership
			leader.Stop()
			leader.Start()
			c.AwaitReady(3)
		}},
		{Name: "update stop-first", Stops: 4, Do: update("--update-order", "stop-first", "--update-parallelism", "2")},
		{Name: "update start-first", Stops: 4, Do: update("--update-order", "start-first", "--update-parallelism", "1")},
		{Name: "update and rollback", Stops: 8, Do: func() {
			update()()
			first.MustMuster("service", "rollback", "-q", "web")
		}},
		{Name: "scale to 10, 2 and 4", Stops: 8, Do: func() {
			for _, n := range []string{"10", "2", "4"} {
				first.MustMuster("service", "scale", "web="+n)
			}
		}},
		{Name: "drain a node", Stops: 4, Do: func() {
			first.MustMuster("node", "update", "--availability", "drain", "--wait", c.Nodes[2].Name)
			first.MustMuster("node", "update", "--availability", "active", c.Nodes[2].Name)
		}},
	}
}
