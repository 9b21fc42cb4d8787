package findings

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestAbsorbedFindingEndsOnlyWhenItsServiceWorks(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add ops --format slack --url "+hook.URL, "node update --availability drain w1",
			"service create -d --name app --constraint node.hostname==w1 nginx")
		o.AwaitFindings("no-node-available:app")
		c.PowerOff(w1)
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "node update --availability active w1")
		o.AwaitFindings("node-unreachable:w1")
		if hook.Count("ERROR service app") != 1 || hook.Count("ENDED") != 0 {
			c.T().Errorf("while the service has no task, received %s", hook.Bodies)
		}
		c.Restart(w1)
		time.Sleep(time.Minute)
		if hook.Count("ERROR service app") != 1 || hook.Count("ENDED service app") != 1 {
			c.T().Errorf("after the recovery, received %s", hook.Bodies)
		}
	})
}

func TestExitStatusTellsWhetherAnythingIsBroken(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		const stack = "services: {db: {image: nginx}, web: {image: nginx, deploy: {placement: {constraints: [node.labels.a==b]}}}}"
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		o.Run(m1, "findings --exit-code", 0, "")
		o.Run(m1, "stack why shop", 1, "muster compose ps")
		o.RunWithInput("m1", stack, "stack deploy -d -c - shop", 0, "")
		o.AwaitFindings("no-node-fits:shop_web")
		o.Run(m1, "findings", 0, "no-node-fits")
		o.Run(m1, "findings --exit-code --format json", 6, "no-node-fits")
		o.Run(c.Nodes["w1"], "findings --exit-code", 1, "only a manager")
		o.Run(c.Nodes["i1"], "findings --exit-code", 1, "only a manager")
		o.Run(m1, "swarm health", 0, "error: shop_web.1 cannot be placed")
		o.Run(m1, "swarm health", 0, "the errors above need attention")
		o.Run(m1, "stack why shop", 6, "shop_web: no node fits")
		o.Run(m1, "stack why shop --format {{.Service}}={{.Verdict}}", 6, "shop_web=broken\nshop_db=ok\n")
		scenario.RunOnM1(ctx, c, "node update --label-add a=b w1")
		o.AwaitFindings("")
		o.Run(m1, "findings --exit-code", 0, "")
		o.Run(m1, "stack why shop", 0, "shop_web: ok")
	})
}

func TestStrictExitStatusCountsWarnings(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		o.Run(m1, "findings --strict", 0, "")
		o.Run(c.Nodes["w1"], "findings --strict", 1, "only a manager")
		scenario.RunOnM1(ctx, c, "service create -q --name agent --mode global nginx")
		o.ShutDown("w1")
		time.Sleep(20 * time.Second)
		o.Run(m1, "findings --exit-code", 0, "host-shut-down")
		o.Run(m1, "findings --strict", 6, "host-shut-down")
		c.Restart(c.Nodes["w1"])
	})
}

func TestSecondClosedPortOfANodeIsSent(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add ops --format slack --url "+hook.URL)
		closePorts := func(messages int, ports ...string) {
			c.Nodes["m1"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_PORT_UNREACHABLE, Text: strings.Join(ports, " "), PeerID: w1.ID, Affected: ports})
			time.Sleep(time.Minute)
			o.ExpectSent(hook, "WARNING node w1: port-unreachable", messages)
		}
		closePorts(1, "8301/tcp")
		closePorts(2, "8301/tcp", "8302/tcp")
		closePorts(2, "8302/tcp")
		closePorts(2, "8301/tcp", "8302/tcp")
		if hook.Count("8302/tcp") != 1 || hook.Count("ENDED") != 0 {
			c.T().Errorf("received %s", hook.Bodies)
		}
	})
}
