package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// BenchmarkSwarm runs the same commands on three muster nodes and on three Docker Swarm nodes, each with its own CLI.
// The nodes already have the images. The contender "crun" is muster with crun instead of runc.
func BenchmarkSwarm(b *testing.B) {
	withRunc := append([]engineCluster{startSwarm(b, 3)}, startVersions(b, nodes.Config{Nodes: 3})...)
	withCrun := append(slices.Clone(withRunc), startMusterWith(b, "crun", nodes.Config{Nodes: 3, Crun: true}))
	for _, c := range withCrun {
		c.load(b, pack.Nginx(oldImage), pack.Nginx(newImage))
	}
	run := func(name string, round func(engineCluster, *testing.B, stopwatch), clusters ...engineCluster) {
		b.Run(name, func(b *testing.B) {
			var all []contender
			for _, c := range clusters {
				all = append(all, contender{c.name, func(measure stopwatch) { round(c, b, measure) }})
			}
			compareCold(b, rounds, all[0], all[1:]...)
		})
	}
	run("Update", engineCluster.updateTen, withRunc...)
	run("Thirty", engineCluster.createAndUpdateThirty, withCrun...)
	run("Hundred", engineCluster.createHundred, withCrun...)
	run("Exec", engineCluster.exec, withRunc...)
}

// BenchmarkCheckedUpdate compares a default update with the same update of a service that has a health check with Docker's
// default interval of 30 s.
func BenchmarkCheckedUpdate(b *testing.B) {
	c := startMuster(b, 3)
	c.load(b, pack.Nginx(oldImage), pack.Nginx(newImage))
	compareCold(b, rounds,
		contender{"unchecked", func(measure stopwatch) { c.updateTen(b, measure) }},
		contender{"checked", func(measure stopwatch) { c.updateTenWith(b, measure, "--health-http=80/quiet") }})
}

// noMonitor removes the fixed waits from a command. Swarm would replace a period of zero with its default.
// Docker's CLI still polls every 200 ms, and once more after the service has converged.
const noMonitor = "--update-monitor=1ms"

// updateTen is a rolling update with default settings. muster's pace depends on the published port, which shows that a
// task is ready.
func (c engineCluster) updateTen(b *testing.B, measure stopwatch) {
	b.Helper()
	c.updateTenWith(b, measure)
}

func (c engineCluster) updateTenWith(b *testing.B, measure stopwatch, createFlags ...string) {
	b.Helper()
	c.create(b, 10, createFlags...)
	measure("update", func() { c.run(b, "service", "update", "--image", newImage, "web") })
	c.remove(b, 10, 20)
}

func (c engineCluster) createAndUpdateThirty(b *testing.B, measure stopwatch) {
	b.Helper()
	measure("create", func() { c.create(b, 30, noMonitor, "--update-parallelism=10") })
	measure("update", func() { c.run(b, "service", "update", "--image", newImage, "web") })
	c.remove(b, 30, 60)
}

func (c engineCluster) createHundred(b *testing.B, measure stopwatch) {
	b.Helper()
	constraint := c.onFirstNode(b)
	measure("create", func() { c.create(b, 100, noMonitor, constraint) })
	c.remove(b, 100, 100)
}

func (c engineCluster) exec(b *testing.B, measure stopwatch) {
	b.Helper()
	c.create(b, 1, noMonitor, c.onFirstNode(b))
	task := dockerOn(b, c.Nodes[0], "ps", "--format", "{{.Names}}")
	for range 11 {
		measure("exec", func() { c.run(b, "exec", task, "true") })
	}
	c.remove(b, 1, 1)
}

// onFirstNode returns the flag that places all tasks on the first node.
func (c engineCluster) onFirstNode(b *testing.B) string {
	b.Helper()
	return "--constraint=node.id==" + dockerOn(b, c.Nodes[0], "info", "--format", "{{.Swarm.NodeID}}")
}

// create creates the service "web". Its port is in host mode, because Swarm's routing mesh needs IPVS, which not every
// kernel has.
func (c engineCluster) create(b *testing.B, replicas int, flags ...string) {
	b.Helper()
	create := []string{"service", "create", "--name=web", "--publish=mode=host,target=80", fmt.Sprint("--replicas=", replicas)}
	c.run(b, slices.Concat(create, flags, []string{oldImage})...)
}

// remove checks the numbers of the service's running tasks and of all its tasks, so that none was skipped or retried.
// It then removes the service, and waits until the nodes have freed its containers.
func (c engineCluster) remove(b *testing.B, running, total int) {
	b.Helper()
	states := c.run(b, "service", "ps", "--format", "{{.CurrentState}} {{.Error}}", "web")
	if strings.Count(states, "Running") != running || strings.Count(states, "\n") != total {
		b.Fatalf("%s should have %d tasks, %d of them running:\n%s", c.name, total, running, states)
	}
	c.run(b, "service", "rm", "web")
	awaitTeardown(b, c.Fleet)
	for _, host := range c.Nodes {
		nodes.Eventually(b, "the containers to be removed", fleet.Converge, func() error {
			if left := dockerOn(b, host, "ps", "-aq"); left != "" {
				return fmt.Errorf("%s of %s has %s", host.Name, c.name, left)
			}
			return nil
		})
	}
	unix.Sync()
}
