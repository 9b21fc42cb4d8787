package services

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestPeriodicServiceConverges(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		c.Script("prune", executortest.Behaviour{ExitAtOnce: true})
		c.Script("broken", executortest.Behaviour{ExitAtOnce: true, Exit: executor.Exit{Code: 1}})
		deploy := func(image string, version, status int) {
			const file = "services: {prune: {image: %s, environment: {V: '%d'}, deploy: {restart_policy: {delay: 24h}}}}"
			o.RunWithInput("m1", fmt.Sprintf(file, image, version), "stack deploy --timeout 80s -c - ops", status, "")
		}
		for _, version := range []int{1, 1, 2} {
			deploy("prune", version, 0)
			o.Run(c.Nodes["m1"], "service why ops_prune --format {{.Verdict}}", 0, "ok")
			o.KeepFindings(time.Minute, "")
		}
		deploy("broken", 2, 4)
	})
}

func TestCleanRunsDoNotLengthenTheRestartDelay(t *testing.T) {
	for _, flags := range []string{"", "--restart-in-place"} {
		cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
			c.Script("prune", executortest.Behaviour{ExitAtOnce: true})
			scenario.RunOnM1(ctx, c, "service create -q --timeout 80s --name prune --restart-delay 2m "+flags+" prune")
			time.Sleep(9 * time.Minute)
			var restarts uint32
			for _, task := range c.Tasks("prune") {
				restarts = max(restarts, task.GetRestarted(), task.GetStatus().GetRestarted())
			}
			if restarts != 5 { // the fifth one is waiting
				c.T().Errorf("with %q: %d restarts in 9 minutes, want 5", flags, restarts)
			}
		})
	}
}
