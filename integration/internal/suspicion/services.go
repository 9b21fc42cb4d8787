package suspicion

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// The names of the services.
const (
	// everywhere has a replica on every node.
	everywhere = "everywhere"
	// elsewhere has no replica on the victim.
	elsewhere = "elsewhere"
	// single has one replica, which starts on the victim and may move.
	single = "single"
	// caller has one replica, which can run only on the victim.
	caller = "caller"
	// newcomer replaces elsewhere in [ReuseAddresses].
	newcomer = "newcomer"
)

// The versions before and after an update.
const oldVersion, newVersion = "v1", "v2"

// service is the desired state of a service.
type service struct {
	name     string
	replicas int
	// port is the published port. A service without one has no route either.
	port       int
	constraint string
	startDelay time.Duration
	version    string
}

// initialServices returns the services with which each row starts.
func (c *Cluster) initialServices() []service {
	delay := c.layout.StartDelay
	return []service{
		{name: single, replicas: 1, port: 8081, startDelay: delay, version: oldVersion},
		{name: everywhere, replicas: len(c.Nodes), port: 8082, startDelay: delay, version: oldVersion},
		{name: elsewhere, replicas: 2, port: 8083, startDelay: delay, version: oldVersion, constraint: "node.hostname!=" + c.victim.Name},
		{name: caller, replicas: 1, version: oldVersion, constraint: "node.hostname==" + c.victim.Name},
	}
}

// service returns the desired state of an existing service, for editing.
func (c *Cluster) service(name string) *service {
	return &c.services[slices.IndexFunc(c.services, func(s service) bool { return s.name == name })]
}

// create creates a service, and does not wait for its tasks.
func (c *Cluster) create(s service) {
	args := []string{
		"service", "create", "--detach", "--name", s.name, "--replicas", strconv.Itoa(s.replicas), "--network", network,
		"--hostname", "{{.Service.Name}}.{{.Node.Hostname}}.{{.Task.ID}}", "--env", "VERSION=" + s.version,
		"--env", "START_DELAY=" + s.startDelay.String(), "--env", "HEALTH_DELAY=0s", "--env", "STOP_DELAY=0s", "--env", "ANSWER_DELAY=0s",
		"--health-http", "8080/health", "--health-start-period", "2m", "--health-start-interval", "500ms",
		"--update-order", "start-first", "--update-parallelism", "0", "--update-monitor", "0s",
	}
	if s.port != 0 {
		args = append(args, "--publish", fmt.Sprint(s.port, ":8080"), "--route", s.name+".test,port=8080,tls=off")
	}
	if s.constraint != "" {
		args = append(args, "--constraint", s.constraint)
	}
	// The server ignores its argument, which identifies the service's processes.
	c.manager.MustMuster(append(args, "slow:latest", s.name)...)
	c.services = append(c.services, s)
}

// remove removes a service.
func (c *Cluster) remove(name string) {
	c.manager.MustMuster("service", "rm", name)
	c.services = slices.DeleteFunc(c.services, func(s service) bool { return s.name == name })
}

// processes returns the IDs of a service's processes, by node.
func (c *Cluster) processes(name string) map[string][]int { return c.PIDs("/slowserver " + name) }

func (c *Cluster) countProcesses(name string) (n int) {
	for _, pids := range c.processes(name) {
		n += len(pids)
	}
	return n
}

// checkReplicas returns an error unless the service has one running task and one process for each replica, and no others.
func (c *Cluster) checkReplicas(s service) error {
	out, err := c.query("service", "ps", "--filter", "desired-state=running", "--format", "{{.Name}} {{.Node}} {{.CurrentState}}", s.name)
	if err != nil {
		return err
	}
	if strings.Count(out, "\n") != s.replicas || strings.Count(out, " Running") != s.replicas {
		return fmt.Errorf("%s has %d replicas, and these tasks:\n%s", s.name, s.replicas, out)
	}
	if c.countProcesses(s.name) != s.replicas {
		return fmt.Errorf("%s has %d replicas, and these processes: %v", s.name, s.replicas, c.processes(s.name))
	}
	return nil
}

// isPlaced reports whether a service's tasks are on the nodes on which a row needs them.
func (c *Cluster) isPlaced(s service) bool {
	on := c.processes(s.name)
	onePerNode := len(on) == s.replicas
	onVictim := len(on[c.victim.Name]) > 0
	return onePerNode && onVictim == (s.name != elsewhere)
}

// restoreServices creates again each service that the previous row has changed or moved.
func (c *Cluster) restoreServices(t *testing.T) {
	t.Helper()
	initial := c.initialServices()
	for _, s := range slices.Clone(c.services) {
		if !slices.Contains(initial, s) || !c.isPlaced(s) {
			c.remove(s.name)
			nodes.Eventually(t, "the tasks of "+s.name+" to stop", fleet.Converge, func() error { return c.checkProcesses(s.name, 0) })
		}
	}
	for _, s := range initial {
		switch {
		case slices.Contains(c.services, s):
		case s.name == single:
			c.createOnVictim(t, s)
		default:
			c.create(s)
		}
	}
	c.awaitSettled(t)
	for _, s := range c.services {
		if !c.isPlaced(s) {
			t.Fatalf("the processes of %s are misplaced: %v", s.name, c.processes(s.name))
		}
	}
}

func (c *Cluster) checkProcesses(name string, want int) error {
	if have := c.countProcesses(name); have != want {
		return fmt.Errorf("%s has %d processes, want %d", name, have, want)
	}
	return nil
}

// createOnVictim starts a service on the victim without a constraint, so that its tasks may move.
func (c *Cluster) createOnVictim(t *testing.T, s service) {
	t.Helper()
	setPeers := func(availability string) {
		for _, n := range c.peers() {
			c.manager.MustMuster("node", "update", "--availability", availability, n.Name)
		}
	}
	setPeers("pause")
	defer setPeers("active")
	c.create(s)
	nodes.Eventually(t, "the tasks of "+s.name+" to start", fleet.Converge, func() error { return c.checkProcesses(s.name, s.replicas) })
}

// namespaceOf returns the network namespace of a service's only task, which runs on the victim.
func (c *Cluster) namespaceOf(name string) *nodes.Namespace {
	return nodes.NamespaceOf(c.processes(name)[c.victim.Name][0])
}
