package rollouts

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

func TestRolloutOfSlowServersDropsNoRequests(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	first := c.Nodes[0]
	story.LoadSlowServer(t, c)
	first.MustMuster("service", "create", "-q", "--replicas", "3", "--name", "slow", "-p", "8112:8080", "--env", "VERSION=1",
		"--health-http", "8080/health", "--health-start-interval", "200ms", "--health-interval", "1s", "--health-start-period", "10s",
		"--health-retries", "1", "--update-monitor", "1s", "--drain-timeout", "5s", "slow:latest")
	update := func(exit int, args ...string) nodes.Result {
		t.Helper()
		res := first.Muster(append(append([]string{"service", "update", "-q"}, args...), "slow")...)
		if res.Exit != exit {
			t.Errorf("service update %v: exit %d, want %d\n%s", args, res.Exit, exit, res.Stderr)
		}
		return res
	}
	versions := func() (all []string) {
		for range 9 {
			body, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8112/version", first.Addr))
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, body)
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	expect := func(want ...string) {
		t.Helper()
		if got := versions(); !slices.Equal(got, want) {
			t.Errorf("responding versions = %v, want %v", got, want)
		}
	}
	runUnderLoad(t, story.StartTraffic(c, c.Nodes, ":8112/"), []story.Step{
		{Name: "stop-first", Stops: 3, Do: func() { update(0, "--env-add", "VERSION=2"); expect("2") }},
		{Name: "start-first, two at a time", Stops: 3, Do: func() {
			update(0, "--update-order", "start-first", "--update-parallelism", "2", "--env-add", "VERSION=3")
			expect("3")
		}},
		{Name: "a failure rolls back", Stops: 6, Do: func() {
			res := update(3, "--update-failure-action", "rollback", "--update-order", "start-first", "--update-parallelism", "1",
				"--health-start-period", "2s", "--env-add", "VERSION=4", "--env-add", "FAIL=1")
			if !strings.Contains(res.Stderr, "unhealthy") {
				t.Errorf("the error does not report that the task is unhealthy: %s", res.Stderr)
			}
			expect("3")
		}},
		{Name: "a failure pauses", Stops: 6, Do: func() {
			update(4, "--update-failure-action", "pause", "--update-order", "start-first",
				"--health-start-period", "2s", "--env-add", "VERSION=5", "--env-add", "FAIL=1")
			expect("3")
			first.MustMuster("service", "rollback", "-q", "slow")
			expect("3")
		}},
		{Name: "the client times out", Stops: 3, Do: func() {
			res := first.Muster("service", "update", "-q", "--timeout", "1s", "--env-add", "VERSION=6", "slow")
			if res.Exit != 5 {
				t.Errorf("exit %d, want 5: %s", res.Exit, res.Stderr)
			}
			c.Eventually("the update to complete in the background", fleet.Converge, func() error {
				if got := versions(); !slices.Equal(got, []string{"6"}) {
					return fmt.Errorf("responding versions = %v, want only 6", got)
				}
				return nil
			})
		}},
	})
}

// TestDefaultPace updates ten replicas with the default update settings, with and without a health check.
func TestDefaultPace(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	first := c.Nodes[0]
	story.LoadSlowServer(t, c)
	first.MustMuster("service", "create", "-q", "--replicas", "10", "--name", "slow", "-p", "8112:8080",
		"--env", "START_DELAY=200ms", "--env", "HEALTH_DELAY=0s", "--env", "STOP_DELAY=0s",
		"--drain-timeout", "1s", // the keep-alive connections would hold each slot for the entire default timeout
		"slow:latest")
	update := func(args ...string) func() {
		return func() {
			first.MustMuster(slices.Concat([]string{"service", "update", "-q", "--force"}, args, []string{"slow"})...)
		}
	}
	runUnderLoad(t, story.StartTraffic(c, c.Nodes, ":8112/"), []story.Step{
		{Name: "unchecked", Stops: 10, Do: update()},
		{Name: "checked", Stops: 10, Do: update("--health-http", "8080/health", "--health-start-interval", "200ms", "--health-start-period", "30s")},
	})

	running := func() []string {
		return strings.Fields(first.MustMuster("service", "ps", "-q", "--filter", "desired-state=running", "slow"))
	}
	before := running()
	res := first.Muster("service", "update", "-q", "--env-add", "CRASH_DELAY=3s", "slow")
	kept := slices.DeleteFunc(running(), func(id string) bool { return !slices.Contains(before, id) })
	if res.Exit != 4 || len(kept) != 9 {
		t.Errorf("a version that crashes after 3 s left %d replicas with exit %d, want 9 with exit 4: %s", len(kept), res.Exit, res.Stderr)
	}
}
