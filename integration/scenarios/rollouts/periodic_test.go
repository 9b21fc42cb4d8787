package rollouts

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestWorkerThatExitsAfterAnUpdateIsNotPeriodic(t *testing.T) {
	for _, flags := range []string{"", "--restart-in-place"} {
		cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
			o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
			c.Script("worker:2", executortest.Behaviour{ExitAtOnce: true})
			scenario.RunOnM1(ctx, c, "service create -q --name worker --replicas 3 --restart-delay 1m --update-failure-action rollback "+flags+" worker:1")
			for range 2 { // the failed version in the history proves nothing
				time.Sleep(time.Hour)
				o.Run(m1, "service update -q --timeout 10m --image worker:2 worker", command.ExitRolledBack, "")
			}
			// A new delay shows that the exits are intended.
			o.Run(m1, "service update -q --timeout 10m --image worker:2 --restart-delay 24h worker", 0, "")
		})
	}
}

func TestPeriodicServiceCanBeUpdatedDuringARun(t *testing.T) {
	for _, flags := range []string{"", "--restart-in-place"} {
		cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
			c.Script("prune:1", executortest.Behaviour{ExitAfter: 10 * time.Minute})
			c.Script("prune:2", executortest.Behaviour{ExitAtOnce: true})
			scenario.RunOnM1(ctx, c, "service create -q --name prune --restart-delay 1m "+flags+" prune:1")
			time.Sleep(15 * time.Minute)
			scenario.RunOnM1(ctx, c, "service update -q --timeout 10m --image prune:2 prune")
		})
	}
}

func TestRoutedServiceIsNotPeriodic(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		c.Script("web", executortest.Behaviour{ExitAtOnce: true})
		const create = "service create -q --timeout 5m --name web --restart-delay 30s --route shop.test,tls=off,port=80 web"
		scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], create, command.ExitTimeout, "")
	})
}
