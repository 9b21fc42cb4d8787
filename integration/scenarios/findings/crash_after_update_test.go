package findings

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// The version outlives its rollout, and a slot's second crash comes more than a minute after its first.
func TestCrashesAfterAnUpdateNameTheRollback(t *testing.T) {
	const lifetime = 3 * time.Minute
	for name, tt := range map[string]struct {
		exit                   executor.Exit
		inStack                bool
		service, code, command string
	}{
		"service":       {executor.Exit{Code: 1}, false, "app", "exited", "service rollback app"},
		"stack":         {executor.Exit{Code: 1}, true, "shop_app", "exited", "stack rollback shop"},
		"out of memory": {executor.Exit{Code: 137, OOMKilled: true}, false, "app", "out-of-memory", "service rollback app"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
				o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
				c.Script("leaky", executortest.Behaviour{ExitAfter: lifetime, Exit: tt.exit})
				if tt.inStack {
					for _, image := range []string{"nginx", "leaky"} {
						o.RunWithInput("m1", "services: {app: {image: "+image+", deploy: {replicas: 3}}}", "stack deploy -c - shop", 0, "")
					}
				} else {
					scenario.RunOnM1(ctx, c, "service create -q --name app --replicas 3 nginx", "service update -q --image leaky app")
				}
				o.KeepFindings(2*time.Minute, "")
				time.Sleep(lifetime - 2*time.Minute)
				o.AwaitFindings(tt.code + ":" + tt.service)
				o.KeepFindings(time.Minute, tt.code+":"+tt.service)
				o.Run(m1, "findings --format {{.Cause}}", 0, "3 of 3 tasks have crashed since the update")
				o.Run(m1, "findings --format {{.Remedy}}", 0, "To roll back: muster "+tt.command)
				o.Run(m1, "service why "+tt.service, 6, "To roll back: muster "+tt.command)
				o.Run(m1, tt.command, 0, "")
				o.AwaitFindings("")
			})
		})
	}
}

// A task that is replaced for another reason has not recovered from its predecessor's crash.
func TestMoveDoesNotEndCrashesAfterAnUpdate(t *testing.T) {
	const lifetime = 3 * time.Minute
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		c.Script("leaky", executortest.Behaviour{ExitAfter: lifetime, Exit: executor.Exit{Code: 137, OOMKilled: true}})
		scenario.RunOnM1(ctx, c, "node update --availability pause m1", "service create -q --name app nginx", "service update -q --image leaky app")
		time.Sleep(lifetime)
		o.AwaitFindings("out-of-memory:app")
		scenario.RunOnM1(ctx, c, "node update --availability active m1", "node update --availability drain w1")
		o.KeepFindings(2*time.Minute, "out-of-memory:app")
	})
}

func TestOneCrashWithoutANewVersionIsNoFinding(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("leaky", executortest.Behaviour{ExitAfter: 3 * time.Minute, Exit: executor.Exit{Code: 1}})
		scenario.RunOnM1(ctx, c, "service create -q --name app leaky", "service update -q --force app")
		scenario.Operator{Cluster: c}.KeepFindings(5*time.Minute, "")
	})
}
