package findings

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// TestPlannedWorkSendsNoError is the short counterpart of TestQuietNight in integration/nightly/findings/night.
func TestPlannedWorkSendsNoError(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Idle: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add ops --format slack --url "+hook.URL, "service create -q --name web --replicas 4 --replicas-max-per-node 1 nginx",
			"service create -q --name agent --mode global nginx")
		for _, name := range []string{"m1", "m2", "w1"} {
			o.ShutDown(name)
			time.Sleep(30 * time.Second)
			c.Restart(c.Nodes[name])
			time.Sleep(30 * time.Second)
		}
		c.StopGracefully(c.Nodes["m3"])
		time.Sleep(50 * time.Second)
		c.Restart(c.Nodes["m3"])
		scenario.RunOnM1(ctx, c, "service update -d --force web")
		time.Sleep(time.Minute)
		if hook.Count("ERROR") > 0 || hook.Count("WARNING node w1: host-shut-down") != 1 || hook.Count("WARNING node m3: daemon-stopped") != 1 {
			c.T().Fatalf("received %s", hook.Bodies)
		}

		scenario.RunOnM1(ctx, c, "notify rm ops", "notify add pager --errors-only --format slack --url "+hook.URL)
		o.ShutDown("w1")
		time.Sleep(20 * time.Second)
		o.Run(c.Nodes["m1"], "node why w1", 6, "its host was shut down")
		scenario.RunOnM1(ctx, c, "service create -d --name pinned --constraint node.hostname==w1 nginx")
		time.Sleep(4 * time.Minute)
		if hook.Count("ERROR") > 0 {
			c.T().Errorf("received %s, want no error early in a reboot", hook.Bodies)
		}
		time.Sleep(time.Minute)
		if hook.Count("ERROR node w1: host-shut-down") != 1 || hook.Count("WARNING node w1") != 1 {
			c.T().Errorf("received %s, want an error once a service has waited for the node", hook.Bodies)
		}
		c.Restart(w1)
	})
}

func TestPowerCutsAreNotCrashes(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		scenario.RunOnM1(ctx, c, "service create -q --name agent --mode global nginx", "service create -q --name kept --mode global --restart-in-place nginx")
		for range 3 {
			c.PowerOff(w1)
			c.Restart(w1)
			time.Sleep(15 * time.Second) // until then, the state may show the tasks from before the power cut
			c.Eventually("the tasks to serve", func() bool { return len(c.Serving("agent")) == 1 && len(c.Serving("kept")) == 1 })
			o.KeepFindings(5*time.Second, "")
		}
	})
}
