package stories

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// keptPerSingle is the required number of keep-alive requests per single-connection request.
const keptPerSingle = 2.5

// minRequests returns the minimum number of single-connection requests per step. It is
// MUSTER_REQUESTS, or 0 for no minimum.
func minRequests() uint64 {
	n, err := strconv.ParseUint(os.Getenv("MUSTER_REQUESTS"), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// step is a planned action, and the number of tasks that it stops.
type step struct {
	name  string
	stops uint64
	do    func()
}

// clients returns the single-connection and keep-alive load configurations. If MUSTER_REQUESTS is set, it uses many
// clients, so that the test's duration depends on the host's speed and not on response latency.
func clients() (single, kept load.Config) {
	if minRequests() > 0 {
		// With this ratio, both groups of clients finish their requests at about the same time.
		return load.Config{Clients: 128}, load.Config{Clients: 80}
	}
	return load.Config{Clients: 8}, load.Config{Clients: 4}
}

// startTraffic sends requests to the service at address (:PORT/PATH) through the nodes.
func startTraffic(c *fleet.Fleet, through []*nodes.Node, address string) *fleet.Traffic {
	single, kept := clients()
	return c.Request(through, address, single, kept)
}

// runUnderLoad runs the steps in order, each as a subtest, while a service is under load. Each step repeats until
// enough requests have been made.
func runUnderLoad(t *testing.T, tr *fleet.Traffic, steps []step) {
	t.Helper()
	for _, s := range steps {
		t.Run(s.name, func(t *testing.T) {
			single, kept, times := tr.Single.SoFar(), tr.Kept.SoFar(), uint64(0)
			for enough := false; !enough; times++ {
				s.do()
				one, more := tr.Single.SoFar(), tr.Kept.SoFar()
				enough = t.Failed() || one.Requests-single.Requests >= minRequests() && float64(more.Requests-kept.Requests) >= keptPerSingle*float64(minRequests())
			}
			one, more := tr.Single.SoFar(), tr.Kept.SoFar()
			failed := one.Failures - single.Failures + more.Failures - kept.Failures
			t.Logf("%d times in %s: %d requests on new connections, %d on keep-alive connections, %d failed",
				times, (one.Elapsed - single.Elapsed).Round(10*time.Millisecond), one.Requests-single.Requests, more.Requests-kept.Requests, failed)
			if failed > 0 {
				t.Errorf("%d requests failed: %q, %q", failed, one.Examples, more.Examples)
			}
			// Only a stopping server may close keep-alive connections.
			if n := more.Closed - kept.Closed; n > times*s.stops*tr.Connections {
				t.Errorf("%d keep-alive connections were closed, too many for %d stopped tasks", n, times*s.stops)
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

// TestSmokePlannedActionsDropNothing checks that no planned action on a service or node loses a request,
// with or without a health check.
func TestSmokePlannedActionsDropNothing(t *testing.T) {
	c := fleet.Start(t, 3, 3)
	c.Load(pack.Nginx("nginx:latest"))
	for _, check := range []struct {
		name  string
		flags []string
		steps func(t *testing.T, c *fleet.Fleet) []step
	}{
		{"checked", healthCheckFlags, plannedActions},
		{"unchecked", nil, func(t *testing.T, c *fleet.Fleet) []step {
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
			runUnderLoad(t, startTraffic(c, c.Nodes, ":8111/quiet"), check.steps(t, c))
			first.MustMuster("service", "rm", "web")
		})
	}
}

// plannedActions returns the actions on a service "web" of four replicas.
func plannedActions(t *testing.T, c *fleet.Fleet) []step {
	t.Helper()
	first, version := c.Nodes[0], 0
	update := func(args ...string) func() {
		return func() {
			version++
			first.MustMuster(append(append([]string{"service", "update", "-q", "--env-add", fmt.Sprintf("V=%d", version)}, args...), "web")...)
		}
	}
	return []step{
		{"restart a daemon", 0, func() {
			c.Nodes[1].Stop()
			c.Nodes[1].Start()
			c.AwaitReady(3)
		}},
		{"change the leader", 0, func() {
			leader := leaderOf(t, c) // a planned stop transfers leadership
			leader.Stop()
			leader.Start()
			c.AwaitReady(3)
		}},
		{"update stop-first", 4, update("--update-order", "stop-first", "--update-parallelism", "2")},
		{"update start-first", 4, update("--update-order", "start-first", "--update-parallelism", "1")},
		{"update and rollback", 8, func() {
			update()()
			first.MustMuster("service", "rollback", "-q", "web")
		}},
		{"scale to 10, 2 and 4", 8, func() {
			for _, n := range []string{"10", "2", "4"} {
				first.MustMuster("service", "scale", "web="+n)
			}
		}},
		{"drain a node", 4, func() {
			first.MustMuster("node", "update", "--availability", "drain", "--wait", c.Nodes[2].Name)
			first.MustMuster("node", "update", "--availability", "active", c.Nodes[2].Name)
		}},
	}
}
