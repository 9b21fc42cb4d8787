package topology

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// All sites of one kind use the same private address.
var (
	cloudSite = nodes.Site{NAT: nodes.OneToOne, Private: "172.31.0.5/20"}
	homeSite  = nodes.Site{NAT: nodes.Masquerade, Private: "192.168.1.10/24"}
)

// sites is a cluster with one node at each site.
type sites struct {
	*fleet.Fleet
	t *testing.T
}

func startSites(t *testing.T, list ...nodes.Site) sites {
	t.Helper()
	config := nodes.Config{Nodes: len(list), Public: true, Sites: make(map[int]nodes.Site)}
	for i, site := range list {
		config.Sites[i+1] = site
	}
	rack := nodes.Build(t, config)
	rack.Start()
	return sites{fleet.Of(rack, t), t}
}

// follow runs a command of the guide, with the join token of a role, if any.
func (s sites) follow(n *nodes.Node, heading, role string) {
	s.t.Helper()
	command := manual.Commands(s.t, "guides/clouds.md", heading)
	if role != "" {
		command = strings.Replace(command, "MSTR-1-…", s.Nodes[0].MustMuster("swarm", "join-token", "-q", role), 1)
	}
	n.MustMuster(strings.Fields(command)[1:]...)
}

// await repeats a command until it succeeds and prints the text.
func (s sites) await(n *nodes.Node, text string, args ...string) {
	s.t.Helper()
	s.Eventually(fmt.Sprintf("%q on %s to print %q", args, n.Name, text), fleet.Converge, func() error {
		if res := n.Muster(args...); res.Exit != 0 || !strings.Contains(res.Stdout, text) {
			return fmt.Errorf("%+v", res)
		}
		return nil
	})
}

// checkPublicAddresses checks that a task reaches a published port, but not the control port, of the first two nodes.
func (s sites) checkPublicAddresses() {
	s.t.Helper()
	task := s.TopologyTasks()["node1"]
	for _, n := range s.Nodes[:2] {
		s.await(s.Nodes[0], "node", "exec", task, "sh", "-ec",
			fmt.Sprintf("for i in 1 2 3; do timeout 5 wget -qO- http://%s:%d/name; done", n.Addr, fleet.TopologyPort))
		s.await(s.Nodes[0], "No route to host", "exec", task, "sh", "-c", fmt.Sprintf("! timeout 5 wget -qO- http://%s:2377 2>&1", n.Addr))
	}
}

// Two managers behind 1:1 NAT and a worker at home follow the guide.
func TestTopologyCloudsAndHome(t *testing.T) {
	t.Parallel()
	s := startSites(t, cloudSite, cloudSite, homeSite)
	first, second, home := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s.follow(first, "Create the cluster", "")
	s.follow(second, "Add a server", "manager")
	s.follow(home, "Add a worker with no inbound port", "worker")
	s.CheckTopology(second.Addr)
	s.checkPublicAddresses()
	task := s.TopologyTasks()[home.Name]
	for _, manager := range s.Nodes[:2] {
		s.await(manager, home.Name, "exec", task, "cat", "/www/name")
		s.await(manager, home.Name, "cp", task+":/www/name", "-")
		s.await(manager, home.Name+"\n", "service", "logs", "--raw", fleet.TopologyService)
		s.await(manager, home.Name, "stats", "--no-stream", "--format", "json")
		s.await(manager, "", "service", "why", fleet.TopologyService)
		s.await(manager, "", "swarm", "upgrade", "--dry-run")
		s.await(manager, "node3=\n", "node", "ls", "--format", "{{.Hostname}}={{.Gossip}}")
	}
	if res := first.Muster("node", "promote", home.Name); res.Exit == 0 || !strings.Contains(res.Stderr, "no inbound port") {
		t.Errorf("promoting the worker at home: %+v", res)
	}
	for _, n := range s.Nodes {
		s.await(n, "No problems found", "node", "doctor")
	}
}

// The worker at home stays reachable through every change at either end, and its volumes can be copied.
func TestTopologyHomeWorkerRecovers(t *testing.T) {
	t.Parallel()
	s := startSites(t, nodes.Site{}, homeSite)
	manager, home := s.Nodes[0], s.Nodes[1]
	s.follow(manager, "Create the cluster", "")
	s.follow(home, "Add a worker with no inbound port", "worker")
	s.CheckTopology()
	for i, change := range []func(){
		func() { nodes.RenumberRouter(home) },
		func() { home.Isolate(); s.await(manager, "Down", "node", "ls"); home.Heal() },
		func() { manager.Restart() },
		func() { home.Restart() },
		func() { manager.Kill(); manager.Start() },
		func() { home.Kill(); home.Start() },
	} {
		change()
		start := time.Now()
		s.await(manager, "", "node", "ls")
		s.CheckTopology()
		t.Logf("change %d: the check passed after %s", i, time.Since(start))
	}
	manager.MustMuster("service", "create", "--name", "writer", "--init", "--constraint", "node.role==worker",
		"--mount", "source=data,target=/data", "busybox", "sh", "-c", "echo from-home > /data/file; sleep 1000")
	manager.MustMuster("service", "rm", "writer")
	s.await(manager, "from-home", "volume", "backup", "data")
	manager.MustMuster("volume", "move", "data", "--to", manager.Name)
	s.await(manager, "from-home", "volume", "backup", "data")
}

// Plain VXLAN crosses 1:1 NAT, also after a move, a reboot and a recovery.
func TestTopologyTwoProviders(t *testing.T) {
	t.Parallel()
	s := startSites(t, cloudSite, cloudSite)
	first, second := s.Nodes[0], s.Nodes[1]
	first.MustMuster("swarm", "init", "--data-path-addr", first.Addr.String())
	s.Join(second, "worker")
	s.CheckTopology(first.Addr, second.Addr)
	s.checkPublicAddresses()
	if out := second.MustMuster("swarm", "move"); !strings.Contains(out, second.Addr.String()) {
		t.Fatalf("a move without flags lost the public address: %s", out)
	}
	second.Kill()
	second.Start()
	first.Restart()
	first.MustMuster("swarm", "init", "--force-new-cluster")
	s.CheckTopology(first.Addr, second.Addr)
}

// A node that shares a private network with the leader still advertises its public address if the leader does.
func TestTopologySameProvider(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{Public: true, Sites: map[int]nodes.Site{2: cloudSite}})
	story.HostShell(t, &l.Manager.Namespace, "ip route add 172.31.0.0/20 via "+l.Joiner.Addr.String())
	l.Manager.MustMuster("swarm", "init")
	if res := l.Joiner.Muster(l.Command("worker")...); res.Exit != 0 || !strings.Contains(res.Stderr, "public address, "+l.Joiner.Addr.String()) {
		t.Errorf("join: %+v", res)
	}
}

// A move keeps a worker without an inbound port reachable, and does not take a mistyped address for NAT.
func TestTopologyMove(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{Public: true, Sites: map[int]nodes.Site{2: homeSite}})
	l.Manager.MustMuster("swarm", "init", "--encrypt-data-path")
	l.Joiner.MustMuster(l.Command("worker", "--advertise-addr", l.Joiner.Addr.String())...)
	if out := l.Joiner.MustMuster("swarm", "move"); !strings.Contains(out, "192.168.1.10") {
		t.Errorf("the worker advertises an address at which it is unreachable: %s", out)
	}
	story.ExpectRejected(t, l.Joiner, []string{"swarm", "move", "--advertise-addr", "192.168.11.10"}, "not assigned", "--data-path-addr")
	story.ExpectRejected(t, l.Manager, []string{"swarm", "move", "--advertise-addr", "198.51.100.1"}, "not assigned", "--data-path-addr")
}

// Workers in two homes cannot reach each other. That is reported, and their clients do not hang.
func TestTopologyTwoHomes(t *testing.T) {
	t.Parallel()
	s := startSites(t, nodes.Site{}, homeSite, homeSite)
	manager := s.Nodes[0]
	s.follow(manager, "Create the cluster", "")
	for _, home := range s.Nodes[1:] {
		s.follow(home, "Add a worker with no inbound port", "worker")
	}
	s.CheckTopology()
	s.await(manager, "both nodes are behind NAT", "findings")
	for _, task := range s.TopologyTasks() {
		s.await(manager, manager.Name, "exec", task, "sh", "-ec", "for i in $(seq 12); do timeout 5 wget -qO- http://topology/name; done")
	}
	s.CheckTopology()
}

// Managers that are 150 ms apart carry traffic, and the last two accept writes.
func TestTopologyDistantManagers(t *testing.T) {
	rack := nodes.New(t, 3)
	for _, n := range rack.Nodes {
		if err := nodes.SetDistance(n, 75*time.Millisecond, 0); err != nil {
			t.Fatal(err)
		}
	}
	s := sites{fleet.Make(rack, t, 3), t}
	s.CheckTopology()
	s.await(s.Nodes[0], "", "swarm", "health")
	s.Nodes[0].Kill()
	s.await(s.Nodes[1], "", "node", "update", "--label-add", "round=first", "node2")
	for i := range 20 {
		s.Nodes[1+i%2].MustMuster("node", "update", "--label-add", fmt.Sprintf("round=%d", i), "node2")
	}
}
