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
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

var crashing = executortest.Behaviour{ExitAfter: 3 * time.Second, Exit: executor.Exit{Code: 1}}

// expectBlame checks that the output of each command has a text, and whether it advises a rollback.
func expectBlame(ctx context.Context, c *cluster.Cluster, text string, advisesRollback bool, commands ...string) {
	c.T().Helper()
	for _, line := range commands {
		got := c.Nodes["m1"].Muster(ctx, strings.Fields(line)...)
		if !strings.Contains(got.Out, text) || strings.Contains(got.Out, " rollback ") != advisesRollback {
			c.T().Errorf("%s: got %s, want %q and a rollback: %t", line, got.Out, text, advisesRollback)
		}
	}
}

func TestFullDiskIsTheCauseOfItsVictims(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		c.Script("db:2", executortest.Behaviour{ExitAfter: 30 * time.Second, Exit: executor.Exit{Code: 1}})
		c.Script("buggy", crashing)
		scenario.RunOnM1(ctx, c, "service create -d --name buggy buggy", "service create -q --name web nginx",
			"service create -q --name store --mount type=volume,src=data,dst=/data nginx", "service create -q --name db db:1")
		time.Sleep(2 * time.Minute)
		scenario.RunOnM1(ctx, c, "service update -q --image db:2 db")
		c.Nodes["w1"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_FULL, Text: "no space"})
		time.Sleep(75 * time.Second)
		expectBlame(ctx, c, "Free space on w1", false, "service why db", "service why store")
		o.Run(m1, "service why db --format {{.Cause}}", 6, "disk-full")
		o.Run(m1, "findings", 0, "its node w1 has the fault disk-full")
		o.Run(m1, "findings --format {{.Subject}}={{.Remedy}}", 0, "db=Free space on w1")
		o.Run(m1, "service why buggy --format {{.Cause}}", 6, "crash-loop")
		o.Run(m1, "service why web", 0, "")
	})
}

func TestWhyFollowsTheDependencies(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		const file = "services: {db: {image: db}, web: {image: nginx, depends_on: [db]}}"
		o := scenario.Operator{Cluster: c}
		o.RunWithInput("m1", file, "stack deploy -c - shop", 0, "")
		scenario.RunOnM1(ctx, c, "service update -q --image nginx:2 --route-add shop.test,tls=off shop_web")
		serveRequests(c, "shop_web", &scenario.Outcomes{Failed: 20}, nil)
		expectBlame(ctx, c, "20 of 20", true, "service why shop_web")

		scenario.RunOnM1(ctx, c, "service pause --to-zero shop_db")
		expectBlame(ctx, c, "its dependency shop_db is down", false, "service why shop_web", "findings")
		c.Script("db", executortest.Behaviour{ExitAtOnce: true, Exit: executor.Exit{Code: 1}})
		scenario.RunOnM1(ctx, c, "service resume -d shop_db")
		time.Sleep(2 * time.Minute)
		expectBlame(ctx, c, "its dependency shop_db fails: shop_db.1", false, "service why shop_web", "findings")
		expectBlame(ctx, c, "muster service logs shop_db", false, "service why shop_web")
	})
}

func TestWorkerOfANewStackMayWaitForItsDatabase(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		c.Script("worker", crashing)
		o.RunWithInput("m1", "services: {db: {image: db}, worker: {image: worker}}", "stack deploy -d -c - shop", 0, "")
		time.Sleep(40 * time.Second)
		o.Run(c.Nodes["m1"], "findings --exit-code", 0, "crash-loop")
		time.Sleep(30 * time.Second)
		o.Run(c.Nodes["m1"], "findings --exit-code", 6, "crash-loop")
	})
}

func TestSilenceNeedsASubjectThatCanHaveItsCode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		scenario.RunOnM1(ctx, c, "service create -q --name web nginx", "findings silence disk-full m1 --reason x",
			"findings silence crash-loop web --reason x", "findings silence limit-reached web --reason x")
		o.Run(m1, "findings silence disk-full web --reason x", 2, "disk-full is a finding of a node")
		o.Run(m1, "findings silence crash-loop m1 --reason x", 2, "crash-loop is not a finding of a node")
	})
}
