package twins

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

const (
	image   = "healthy:latest"
	program = "./integration/healthy/healthyserver"
	// network connects the workloads that are reached by name with their clients.
	network = "back"
	// entryNodes is the number of nodes to which clients connect.
	entryNodes = 3
)

// cluster is a manager and two workers. Until the drain, all workloads run on the workers, and then they move to the
// manager. The drain thus moves every task, wherever the scheduler has put a workload and its twin.
type cluster struct {
	*fleet.Fleet
	t       *testing.T
	manager *nodes.Node
	kubectl *kubectl.Client
	// neighbor is the namespace of a task in the network.
	neighbor *nodes.Namespace
}

func startCluster(t *testing.T, workloads []healthy.Workload) *cluster {
	t.Helper()
	return startClusterOf(t, entryNodes, workloads)
}

func startClusterOf(t *testing.T, size int, workloads []healthy.Workload) *cluster {
	t.Helper()
	hasPods := slices.ContainsFunc(workloads, func(w healthy.Workload) bool { return w.Interface == healthy.Kubernetes })
	c := &cluster{Fleet: fleet.Start(t, size, 1, when(hasPods, kubectl.Flag)...), t: t}
	c.manager = c.Nodes[0]
	archive, err := pack.Server(t.Context(), pack.DefaultCache(), image, program, healthy.MainPort)
	if err != nil {
		t.Fatal(err)
	}
	c.LoadFile(archive)
	if hasPods {
		c.kubectl = kubectl.New(t, c.manager)
	}
	c.startNeighbor()
	c.setAvailability("pause", c.manager)
	return c
}

func (c *cluster) startNeighbor() {
	const name = "neighbor"
	c.manager.MustMuster("network", "create", network)
	if err := run(c.manager.MusterCommand(c.t.Context(), "secret", "create", name, "-"), "unused"); err != nil {
		c.t.Fatal(err)
	}
	c.manager.MustMuster("service", "create", "--detach", "--name="+name, "--network="+network, secretFlag(name),
		"--constraint=node.role==manager", "--env="+healthy.VersionVariable+"={}", image)
	c.AwaitRunning(name, 1)
	c.neighbor = nodes.NamespaceOfTask(c.manager, c.Running(c.manager, name)[0].ID)
}

func (c *cluster) workers() []*nodes.Node { return c.Nodes[1:] }

func (c *cluster) setAvailability(availability string, of ...*nodes.Node) {
	for _, node := range of {
		c.manager.MustMuster("node", "update", "--availability="+availability, node.Name)
	}
}

// prepareDrain leaves the manager as the only node that accepts tasks.
func (c *cluster) prepareDrain() {
	c.setAvailability("active", c.manager)
	c.setAvailability("pause", c.workers()...)
}

// drainWorkers drains both workers, and returns the tasks that still run there.
func (c *cluster) drainWorkers() (remaining string, err error) {
	ctx := c.t.Context()
	ps := []string{"node", "ps", "--format={{.Name}} {{.CurrentState}}"}
	timeout := fmt.Sprint("--timeout=", operationTimeout-serviceTimeout)
	var drains sync.WaitGroup
	for _, node := range c.workers() {
		ps = append(ps, node.Name)
		drains.Go(func() {
			if err := c.muster(ctx, "node", "update", "--availability=drain", "--wait", timeout, node.Name); err != nil {
				c.t.Error(err)
			}
		})
	}
	drains.Wait()
	tasks, err := c.manager.MusterCommand(ctx, ps...).Output()
	for line := range strings.Lines(string(tasks)) {
		if strings.Contains(line, " Running") {
			remaining += line
		}
	}
	return remaining, err
}

func (c *cluster) muster(ctx context.Context, args ...string) error {
	return run(c.manager.MusterCommand(ctx, args...), "")
}

// run runs a command with the given standard input. The error includes its output.
func run(cmd *exec.Cmd, stdin string) error {
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
