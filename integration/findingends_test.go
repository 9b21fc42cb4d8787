package integration_test

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

func TestAbsorbedFindingEndsOnlyWhenItsServiceWorks(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := operator{c}, c.Nodes["w1"]
		hook := serveWebhook(c, "i1")
		defer hook.Close()
		runOnM1(ctx, c, "notify add ops --format slack --url "+hook.url, "node update --availability drain w1",
			"service create -d --name app --constraint node.hostname==w1 nginx")
		o.awaitFindings("no-node-available:app")
		c.PowerOff(w1)
		time.Sleep(time.Minute)
		runOnM1(ctx, c, "node update --availability active w1")
		o.awaitFindings("node-unreachable:w1")
		if hook.count("ERROR service app") != 1 || hook.count("ENDED") != 0 {
			c.T().Errorf("while the service has no task, received %s", hook.bodies)
		}
		c.Restart(w1)
		time.Sleep(time.Minute)
		if hook.count("ERROR service app") != 1 || hook.count("ENDED service app") != 1 {
			c.T().Errorf("after the recovery, received %s", hook.bodies)
		}
	})
}
