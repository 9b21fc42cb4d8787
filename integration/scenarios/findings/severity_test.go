package findings

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestErrorNeedsEvidenceOfHarm(t *testing.T) {
	const job = "--restart-condition none --schedule "
	for name, tt := range map[string]struct{ flags, want string }{
		"worker with a lifetime":      {"worker", ""},
		"worker restarted in place":   {"--restart-in-place worker", ""},
		"worker that is given up":     {"--restart-max-attempts 1 worker", "error exited"},
		"worker that recycles":        {"recycler", "warning crash-loop"},
		"database that crashes":       {"--mount src=db,dst=/db recycler", "error crash-loop"},
		"server that crashes slowly":  {"-p 8080:80 recycler", "error crash-loop"},
		"agent without a node":        {"--mode global --constraint node.labels.gpu==1 nginx", "warning no-node-fits"},
		"server without a node":       {"--mode global --constraint node.labels.gpu==1 -p 81:80 nginx", "error no-node-fits"},
		"restart delay as a schedule": {"--restart-delay 1m step", ""},
		"restarted setup step":        {"step", "warning exits-at-once"},
		"server that forks":           {"-p 81:80 step", "error exits-at-once"},
		"server with a lifetime":      {"-p 8080:80 worker", ""},
		"server that gives up":        {"-p 8080:80 -e LISTEN_80=never worker", "error crash-loop"},
		"closed port without clients": {"-p 81:80 -e LISTEN_80=never nginx", ""},
		"closed port with clients":    {"-p 8080:80 -e LISTEN_80=never nginx", "error not-listening"},
		"spare port without clients":  {"-p 8080:80 -p 81:81 -e LISTEN_81=never nginx", ""},
		"spare port with clients":     {"-p 8080:80 -p 81:81 -e LISTEN_80=never nginx", "warning not-listening"},
		"slow start with clients":     {"-p 8080:80 -e LISTEN_80=75s nginx", "warning not-listening"},
		"passive replica":             {"-p 8080:80 --replicas 2 -e LISTEN_80=leader nginx", ""},
		"replica without a node":      {"--replicas 2 --replicas-max-per-node 1 nginx", "warning no-capacity"},
		"one failed run":              {job + "2m crasher", "warning exited"},
		"two failed runs":             {job + "1m crasher", "error exited"},
		"runs that are replaced":      {job + "20s --overlap replace nginx", "warning run-too-long"},
		"run that outlasts its turn":  {job + "20s nginx", "warning run-too-long"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
				c.Script("worker", executortest.Behaviour{ExitAfter: 25 * time.Second})
				c.Script("recycler", executortest.Behaviour{ExitAfter: 65 * time.Second, Exit: executor.Exit{Code: 12}})
				c.Script("step", executortest.Behaviour{ExitAfter: time.Second})
				c.Script("crasher", executortest.Behaviour{ExitAfter: 2 * time.Second, Exit: executor.Exit{Code: 1}})
				cluster.UsePorts(c, 8080)
				args := strings.Fields("service create -d --name app " + tt.flags)
				if i := slices.Index(args, "--schedule"); i >= 0 {
					args[i+1] = "@every " + args[i+1]
				}
				c.Nodes["m1"].Muster(ctx, args...)
				scenario.RunOnM1(ctx, c, "service inspect app")
				scenario.Operator{Cluster: c}.ExpectWorst(3*time.Minute, tt.want)
			})
		})
	}
}

func TestNewServiceMayExitUntilItsDependencyIsReady(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("crasher", executortest.Behaviour{ExitAfter: 2 * time.Second, Exit: executor.Exit{Code: 1}})
		scenario.RunOnM1(ctx, c, "service create -q --name db nginx", "service create -d --name app --depends-on db crasher")
		scenario.Operator{Cluster: c}.ExpectWorst(50*time.Second, "warning crash-loop")
		scenario.Operator{Cluster: c}.ExpectWorst(30*time.Second, "error crash-loop")
	})
}

func TestPauseIsAWarning(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		scenario.RunOnM1(ctx, c, "service create -q --name app nginx", "pause app")
		o.ExpectWorst(6*time.Minute, "warning not-ready")
		o.Run(c.Nodes["m1"], "findings", 0, "muster unpause app.1")
	})
}

func TestDrainedWorkerIsAWarningUnlessAServiceWaits(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		scenario.RunOnM1(ctx, c, "service create -q --name agent --mode global nginx",
			"node update --availability drain w1", "node update --availability drain w2")
		o.ShutDown("w1")
		c.PowerOff(c.Nodes["w2"])
		o.ExpectWorst(11*time.Minute, "warning host-shut-down")
		scenario.RunOnM1(ctx, c, "service create -d --name pinned --constraint node.hostname==w2 nginx")
		o.ExpectWorst(time.Minute, "error node-unreachable")
	})
}

func TestWaitForAShortLivedWorkerEnds(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("worker", executortest.Behaviour{ExitAfter: 3 * time.Second})
		ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
		defer cancel()
		got := c.Nodes["m1"].Muster(ctx, "service", "create", "-q", "--name", "app", "worker")
		if got.Status != 0 || ctx.Err() != nil {
			c.T().Errorf("got %+v", got)
		}
	})
}
