package rollouts

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestNodeFailuresDuringRolloutDropNoRequests powers off a node and then the leader during a rollout. Neither node runs
// any task, so none of 100,000 requests may fail, by VIP or by task DNS. TestServiceDiscoveryAfterNodeFailure covers
// calls to tasks that die with their node.
func TestNodeFailuresDuringRolloutDropNoRequests(t *testing.T) {
	t.Parallel()
	const requests = 100_000
	c := fleet.Start(t, 5, 3)
	managers, workers := c.Nodes[:3], c.Nodes[3:]
	c.Load(pack.Nginx("nginx:latest"), managers[0], workers[0], workers[1])
	first := managers[0]
	first.MustMuster("network", "create", "back")
	first.MustMuster("service", "create", "-q", "--name", "app", "--network", "back", "--constraint", "node.hostname=="+workers[0].Name, "nginx:latest")
	first.MustMuster(slices.Concat([]string{
		"service", "create", "-q", "--name", "web", "--network", "back", "--replicas", "3", "--constraint", "node.role==worker",
		"--update-monitor", "0s", "--update-delay", "1s", "--drain-timeout", "2s",
	}, healthCheckFlags, []string{"nginx:latest"})...)
	from := story.Caller{Node: workers[0], Task: c.Running(first, "app")[0].ID}
	var traffic []*fleet.Traffic
	for _, name := range []string{"web", "tasks.web"} {
		cfg := load.Config{Clients: 1, URLs: []string{"http://192.0.2.1/quiet"}, Dial: from.Dialer(name)}
		traffic = append(traffic, c.Generate(cfg, cfg))
	}

	for version, role := range []string{"follower", "leader"} {
		leader := story.LeaderOf(t, c)
		followers := slices.DeleteFunc(slices.Clone(managers), func(n *nodes.Node) bool { return n == leader })
		survivor, victim := followers[0], map[string]*nodes.Node{"follower": followers[1], "leader": leader}[role]
		survivor.MustMuster("service", "update", "--detach", "--env-add", fmt.Sprint("V=", version), "web")
		awaitRollout(c, survivor, "updating")
		victim.Kill()
		awaitRollout(c, survivor, "completed")
		victim.Start()
		c.AwaitReady(len(c.Nodes))
	}
	c.Eventually("enough requests", 3*fleet.Converge, func() error {
		if n := traffic[0].Requests() + traffic[1].Requests(); n < requests {
			return fmt.Errorf("%d of %d", n, requests)
		}
		return nil
	})
	for _, tr := range traffic {
		tr.None()
	}
}

// awaitRollout waits until a manager reports the given state for web's rollout.
func awaitRollout(c *fleet.Fleet, manager *nodes.Node, state string) {
	c.Eventually("the rollout to be "+state, fleet.Converge, func() error {
		if r := manager.Muster("service", "inspect", "--format", "{{.UpdateStatus.State}}", "web"); strings.TrimSpace(r.Stdout) != state {
			return fmt.Errorf("the update state is %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}
