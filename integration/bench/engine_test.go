package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// engineCluster is a cluster of muster or of Docker Swarm, driven through the Engine API of its first node.
type engineCluster struct {
	*fleet.Fleet
	name string
	api  *client.Client
}

// newEngineCluster builds n hosts whose run directories are in memory, like /run. It starts no daemon.
func newEngineCluster(b *testing.B, name string, n int) engineCluster {
	b.Helper()
	rack := nodes.Build(b, nodes.Config{Nodes: n})
	for _, host := range rack.Nodes {
		if err := unix.Mount("tmpfs", host.RunDir(), "tmpfs", 0, "mode=700"); err != nil {
			b.Fatal(err)
		}
	}
	// 1.45 is the newest version that Debian 13's dockerd serves.
	api, err := client.New(client.WithHost("unix://"+engineSocket(rack.Nodes[0])), client.WithAPIVersion("1.45"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { api.Close() })
	return engineCluster{Fleet: fleet.Of(rack, b), name: name, api: api}
}

// startMuster starts a muster cluster of n managers.
func startMuster(b *testing.B, n int) engineCluster {
	b.Helper()
	c := newEngineCluster(b, "muster", n)
	fleet.Make(c.Rack, b, n)
	return c
}

// startSwarm starts a Docker Swarm cluster of n managers.
func startSwarm(b *testing.B, n int) engineCluster {
	b.Helper()
	c := newEngineCluster(b, "swarm", n)
	for _, host := range c.Nodes {
		startDockerdOn(b, host)
	}
	first := c.Nodes[0]
	dockerOn(b, first, "swarm", "init", "--advertise-addr", first.Addr.String())
	token := dockerOn(b, first, "swarm", "join-token", "-q", "manager")
	for _, host := range c.Nodes[1:] {
		dockerOn(b, host, "swarm", "join", "--token", token, "--advertise-addr", host.Addr.String(), first.Addr.String())
	}
	nodes.Eventually(b, "Swarm's nodes to be ready", time.Minute, func() error {
		if out := dockerOn(b, first, "node", "ls", "--format", "{{.Status}}"); strings.Count(out, "Ready") != n {
			return fmt.Errorf("their states are %q", out)
		}
		return nil
	})
	return c
}

// dockerOn runs Debian's docker CLI against the daemon of a host, and returns its trimmed output.
func dockerOn(b *testing.B, host *nodes.Node, args ...string) string {
	b.Helper()
	return strings.TrimSpace(dockercli.WithPath(b, engineSocket(host)).Run(b, debianDocker(b), args...))
}

// load loads an image on every node.
func (c engineCluster) load(b *testing.B, image pack.Image) {
	b.Helper()
	path, err := pack.Debian(b.Context(), pack.DefaultCache(), image)
	if err != nil {
		b.Fatal(err)
	}
	for _, host := range c.Nodes {
		dockerOn(b, host, "load", "-i", path)
	}
}

// create creates the cluster's only service, and waits until all its replicas run.
func (c engineCluster) create(b *testing.B, spec swarm.ServiceSpec) swarm.Service {
	b.Helper()
	if _, err := c.api.ServiceCreate(b.Context(), client.ServiceCreateOptions{Spec: spec}); err != nil {
		b.Fatal(err)
	}
	return c.converge(b, func(swarm.Service) bool { return true })
}

// update updates a service that has not been updated before, and waits until the update is complete.
func (c engineCluster) update(b *testing.B, s swarm.Service, spec swarm.ServiceSpec) {
	b.Helper()
	if _, err := c.api.ServiceUpdate(b.Context(), s.ID, client.ServiceUpdateOptions{Version: s.Version, Spec: spec}); err != nil {
		b.Fatal(err)
	}
	c.converge(b, func(s swarm.Service) bool {
		return s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStateCompleted
	})
}

// converge waits until all replicas of the only service run and done returns true. It polls the service's task count,
// because listing the tasks would take CPU time from the work that is measured.
func (c engineCluster) converge(b *testing.B, done func(swarm.Service) bool) swarm.Service {
	b.Helper()
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		list, err := c.api.ServiceList(b.Context(), client.ServiceListOptions{Status: true})
		if err != nil || len(list.Items) != 1 {
			b.Fatalf("%s lists %d services: %v", c.name, len(list.Items), err)
		}
		s := list.Items[0]
		if s.ServiceStatus.RunningTasks == *s.Spec.Mode.Replicated.Replicas && done(s) {
			return s
		}
		if time.Since(start) > fleet.Converge {
			b.Fatalf("%s did not converge:\n%s", c.name, dockerOn(b, c.Nodes[0], "service", "ps", "--no-trunc", s.ID))
		}
	}
}

// remove checks that a service has had exactly the given number of tasks, so that none was skipped or retried. It then
// removes the service, and waits until the nodes have freed its containers.
func (c engineCluster) remove(b *testing.B, s swarm.Service, tasks int) {
	b.Helper()
	list, err := c.api.TaskList(b.Context(), client.TaskListOptions{Filters: client.Filters{}.Add("service", s.ID)})
	if err != nil || len(list.Items) != tasks {
		b.Fatalf("%s lists %d tasks, want %d: %v", c.name, len(list.Items), tasks, err)
	}
	dockerOn(b, c.Nodes[0], "service", "rm", s.ID)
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
