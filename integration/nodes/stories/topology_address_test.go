package stories

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// Hosts without an IPv4 address form a cluster with the printed command.
func TestTopologyIPv6Only(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	for _, n := range l.Nodes {
		hostShell(t, &n.Namespace, "ip -4 addr flush dev eth0")
		n.Addr = n.Addr6
	}
	l.manager.MustMuster("swarm", "init")
	l.joiner.MustMuster(l.command("worker")...)
	l.CheckTopology(l.manager.Addr, l.joiner.Addr)
}

// A running worker's address moves to another subnet. It gets no connections until the remedy has run.
func TestTopologyWorkerChangesSubnet(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	l.manager.MustMuster("swarm", "init")
	l.joiner.MustMuster(l.command("worker")...)
	l.CheckTopology()

	l.joiner.Addr = netip.MustParseAddr("192.168.77.2")
	hostShell(t, &l.joiner.Namespace, fmt.Sprintf("ip -4 addr flush dev eth0; ip addr add %s/24 dev eth0; ip route add default dev eth0", l.joiner.Addr))
	for _, peer := range []*nodes.Namespace{&l.manager.Namespace, &l.Clients[0].Namespace} {
		hostShell(t, peer, "ip route add 192.168.77.0/24 dev eth0")
	}
	l.Eventually("swarm health to name the remedy", fleet.Converge, func() error {
		if res := l.manager.Muster("swarm", "health"); res.Exit == 0 || !strings.Contains(res.Stdout+res.Stderr, "muster swarm move") {
			return fmt.Errorf("%+v", res)
		}
		return nil
	})
	l.Eventually("the manager's task to get all connections", fleet.Converge, func() error {
		for range 10 {
			name, err := l.Clients[0].Get(fmt.Sprintf("http://%s:%d/name", l.manager.Addr, fleet.TopologyPort))
			if err != nil || strings.TrimSpace(name) != l.manager.Name {
				return fmt.Errorf("the response is %q, with the error %w", name, err)
			}
		}
		return nil
	})

	l.joiner.MustMuster("swarm", "move")
	l.CheckTopology(l.manager.Addr, l.joiner.Addr)
}
