package topology

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Hosts without an IPv4 address form a cluster with the printed command.
func TestTopologyIPv6Only(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	for _, n := range l.Nodes {
		story.HostShell(t, &n.Namespace, "ip -4 addr flush dev eth0")
		n.Addr = n.Addr6
	}
	l.Manager.MustMuster("swarm", "init")
	l.Joiner.MustMuster(l.Command("worker")...)
	l.CheckTopology(l.Manager.Addr, l.Joiner.Addr)
}

// A running worker's address moves to another subnet. It gets no connections until the remedy has run.
func TestTopologyWorkerChangesSubnet(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	l.Manager.MustMuster("swarm", "init")
	l.Joiner.MustMuster(l.Command("worker")...)
	l.CheckTopology()

	l.Joiner.Addr = netip.MustParseAddr("192.168.77.2")
	story.HostShell(t, &l.Joiner.Namespace, fmt.Sprintf("ip -4 addr flush dev eth0; ip addr add %s/24 dev eth0; ip route add default dev eth0", l.Joiner.Addr))
	for _, peer := range []*nodes.Namespace{&l.Manager.Namespace, &l.Clients[0].Namespace} {
		story.HostShell(t, peer, "ip route add 192.168.77.0/24 dev eth0")
	}
	l.Eventually("swarm health to name the remedy", fleet.Converge, func() error {
		if res := l.Manager.Muster("swarm", "health"); res.Exit == 0 || !strings.Contains(res.Stdout+res.Stderr, "muster swarm move") {
			return fmt.Errorf("%+v", res)
		}
		return nil
	})
	l.Eventually("the manager's task to get all connections", fleet.Converge, func() error {
		for range 10 {
			name, err := l.Clients[0].Get(fmt.Sprintf("http://%s:%d/name", l.Manager.Addr, fleet.TopologyPort))
			if err != nil || strings.TrimSpace(name) != l.Manager.Name {
				return fmt.Errorf("the response is %q, with the error %w", name, err)
			}
		}
		return nil
	})

	l.Joiner.MustMuster("swarm", "move")
	l.CheckTopology(l.Manager.Addr, l.Joiner.Addr)
}
