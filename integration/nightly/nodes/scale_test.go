package nodes

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/simulated"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestFiveHundredNodes runs simulated workers against real managers, through the loss of the leader and of 50 workers.
// It is not parallel, because it saturates the CPUs.
func TestFiveHundredNodes(t *testing.T) {
	const workers, lost, services = 500, 50, 9
	c := simulated.Start(t, "--raft-multiplier=5")
	c.Grow(workers)
	c.Deploy(services-1, workers, services, nil)
	c.Deploy(1, workers, 1, func(s *clusterpb.ServiceSpec) {
		s.Ports = []*clusterpb.Port{{Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS, Published: 8111, Target: 80}}
	})
	if counts := c.TasksPerWorker(); slices.Min(counts) != services || slices.Max(counts) != services {
		t.Errorf("workers run %d to %d tasks, want %d", slices.Min(counts), slices.Max(counts), services)
	}

	c.KillLeader()
	c.KillWorkers(lost)
	running := 0
	for _, n := range c.TasksPerWorker() {
		running += n
	}
	if running != workers*services || c.Started() != (workers+lost)*services || c.Stopped.Load() != 0 {
		t.Errorf("%d tasks are running, %d were started and %d were stopped; want only the tasks of the lost workers to be replaced",
			running, c.Started(), c.Stopped.Load())
	}
}

// TestIngressBlocks checks that a task keeps its source address when it calls another node's published port. That node
// has no route to the task itself, only a route to the address block of the task's node.
func TestIngressBlocks(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	simulated.EnlargeIngress(t, first)
	c.Load(pack.Nginx("nginx:latest"))
	create := []string{"service", "create", "-q", "--update-monitor", "0s", "--constraint"}
	first.MustMuster(append(create, "node.hostname==node1", "--name", "web", "-p", "8111:80", "nginx:latest")...)
	first.MustMuster(append(create, "node.hostname==node2", "--name", "caller", "nginx:latest")...)
	caller := nodes.NamespaceOfTask(second, c.Running(first, "caller")[0].ID)
	c.Eventually("the published port to see the callers' addresses", fleet.Converge, func() error {
		responses, err := fleet.Ask(caller, fmt.Sprintf("http://%s:8111/whoami", first.Addr), 1)
		if err == nil && responses[0].Client != "10.193.1.0" {
			err = fmt.Errorf("the client is %s, want the first address of the second block", responses[0].Client)
		}
		return errors.Join(err, story.RespondsEverywhere(c, c.Nodes, 8111, 1))
	})
	routes, err := first.Output(t.Context(), "ip", "route", "show", "root", "10.193.1.0/24")
	if err != nil || !strings.HasPrefix(routes, "10.193.1.0/24 ") || strings.Count(routes, " via ") != 1 {
		t.Errorf("routes to the second node's tasks: %q, %v; want only the block", routes, err)
	}
}
