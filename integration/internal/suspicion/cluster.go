package suspicion

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
)

// Role is the victim's role at the start of each row.
type Role string

// The roles.
const (
	Worker   Role = "worker"
	Follower Role = "follower"
	Leader   Role = "leader"
)

// Mix selects the nodes that run the last release that gave up the tasks of a down node immediately.
type Mix string

// The mixes. By default, all nodes run the current version.
const (
	OldVictim Mix = "old-victim"
	OldPeers  Mix = "old-peers"
)

const oldRelease = "d1c8f654"

// Layout describes a cluster and its victim.
type Layout struct {
	// Managers is 1, with two workers, or 3, with one worker.
	Managers int
	Victim   Role
	Mix      Mix
	// Encrypted encrypts all networks, including the ingress network.
	Encrypted bool
	// SmallSubnets leaves so few addresses that new tasks soon reuse the addresses of removed tasks.
	SmallSubnets bool
	// StartDelay is the time that a replica needs to start; default 25 s.
	StartDelay time.Duration
}

// String returns the name of the layout's subtest, such as "three-managers/leader".
func (l Layout) String() string {
	topology := "one-manager"
	if l.Managers > 1 {
		topology = "three-managers"
	}
	if l.Encrypted {
		topology += "-encrypted"
	}
	if l.SmallSubnets {
		topology += "-small-subnets"
	}
	if l.Mix != "" {
		topology += "-" + string(l.Mix)
	}
	return topology + "/" + string(l.Victim)
}

// Run runs the rows in order, on a new cluster in a parallel subtest.
func (l Layout) Run(t *testing.T, rows ...Row) {
	t.Helper()
	t.Run(l.String(), func(t *testing.T) {
		t.Parallel()
		c := Start(t, l)
		for _, row := range rows {
			t.Run(row.String(), func(t *testing.T) { c.Run(t, row) })
		}
	})
}

// Cluster is a cluster with a victim.
type Cluster struct {
	*fleet.Fleet
	layout Layout
	victim *nodes.Node
	// manager receives the commands. It is the victim only if there is no other manager.
	manager *nodes.Node
	// services is the current desired state. A [Change] edits it.
	services []service
}

// network connects the caller with the services.
const network = "app"

// The subnets of [Layout.SmallSubnets].
const smallIngressSubnet, smallAppSubnet = "10.250.0.0/27", "10.251.0.0/27"

// Start creates a cluster. The first row creates its services.
func Start(t *testing.T, l Layout) *Cluster {
	t.Helper()
	l.StartDelay = cmp.Or(l.StartDelay, 25*time.Second)
	rack := nodes.Build(t, nodes.Config{Nodes: max(3, l.Managers+1)})
	c := &Cluster{Fleet: fleet.Of(rack, t), layout: l, manager: rack.Nodes[0]}
	c.victim = rack.Nodes[l.Managers-1]
	if l.Victim == Worker {
		c.victim = rack.Nodes[len(rack.Nodes)-1]
	}
	switch l.Mix {
	case OldVictim:
		rack.Install(releases.Binary(t, oldRelease), c.victim)
	case OldPeers:
		rack.Install(releases.Binary(t, oldRelease), c.peers()...)
	}
	fleet.Make(rack, t, l.Managers)
	c.createNetworks(t)
	story.LoadSlowServer(t, c.Fleet)
	return c
}

func (c *Cluster) createNetworks(t *testing.T) {
	t.Helper()
	ingress, app := []string{"network", "create", "--ingress"}, []string{"network", "create"}
	if c.layout.Encrypted {
		ingress = append(ingress, "--opt", "encrypted")
	}
	if c.layout.SmallSubnets {
		ingress = append(ingress, "--subnet", smallIngressSubnet)
		app = append(app, "--subnet", smallAppSubnet)
	}
	if c.layout.Encrypted || c.layout.SmallSubnets {
		remove := c.manager.MusterCommand(t.Context(), "network", "rm", "ingress")
		remove.Stdin = strings.NewReader("y\n")
		if out, err := remove.CombinedOutput(); err != nil {
			t.Fatalf("remove the ingress network: %v: %s", err, out)
		}
		c.manager.MustMuster(append(ingress, "ingress")...)
	}
	c.manager.MustMuster(append(app, network)...)
}

// peers returns all nodes except the victim.
func (c *Cluster) peers() []*nodes.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *nodes.Node) bool { return n == c.victim })
}

// restoreRole moves the leadership to or from the victim, as its role requires.
func (c *Cluster) restoreRole(t *testing.T) {
	t.Helper()
	leads := story.LeaderOf(t, c.Fleet) == c.victim
	switch {
	case c.layout.Victim == Leader && !leads:
		c.manager.MustMuster("swarm", "leader", "transfer", c.victim.Name)
	case c.layout.Victim == Follower && leads:
		c.manager.MustMuster("swarm", "leader", "transfer", c.manager.Name)
	}
}

// query runs a command on the manager. Unlike MustMuster, it lets the caller retry while there is no leader.
func (c *Cluster) query(args ...string) (string, error) {
	r := c.manager.Muster(args...)
	if r.Exit != 0 {
		return "", fmt.Errorf("muster %s: %s", strings.Join(args, " "), r.Stderr)
	}
	return r.Stdout, nil
}

// checkNodes returns an error unless all nodes are ready and all managers are reachable.
func (c *Cluster) checkNodes() error {
	out, err := c.query("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}")
	if err != nil {
		return err
	}
	if strings.Count(out, " Ready ") != len(c.Nodes) || strings.Contains(out, "Unreachable") {
		return fmt.Errorf("the nodes are:\n%s", out)
	}
	return nil
}

// awaitSettled waits until all nodes are ready, and each service has exactly its replicas.
func (c *Cluster) awaitSettled(t *testing.T) {
	t.Helper()
	// An update may wait for one start after another.
	deadline := time.Now().Add(fleet.Converge + 2*c.layout.StartDelay)
	// Each check starts several clients, so it runs less often than nodes.Eventually would run it.
	for ; ; time.Sleep(time.Second) {
		err := c.checkNodes()
		for _, s := range c.services {
			if err == nil {
				err = c.checkReplicas(s)
			}
		}
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the cluster has not settled: %v", err)
		}
	}
}
