package network

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestIPv6OnlyCluster checks a cluster of hosts without IPv4 addresses. Services have IPv6 ports,
// networks, names and addresses.
func TestIPv6OnlyCluster(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 2})
	for _, n := range rack.Nodes {
		if _, err := n.Output(t.Context(), "ip", "-4", "addr", "flush", "dev", "eth0"); err != nil {
			t.Fatal(err)
		}
		n.Addr = n.Addr6
	}
	c := fleet.Make(rack, t, 1)
	first, client := c.Nodes[0], c.Clients[0]
	c.Load(pack.Nginx("nginx:latest"))
	first.MustMuster("network", "create", "--ipv4=false", "--ipv6", "back")
	first.MustMuster("service", "create", "-q", "--name", "web", "--replicas", "2", "--network", "back", "-p", "8111:80", "nginx:latest")
	first.MustMuster("service", "create", "-q", "--name", "app", "--replicas", "2", "--network", "back", "nginx:latest", "sleep", "1000000")
	for _, node := range c.Nodes {
		url := fmt.Sprintf("http://%s/whoami", netip.AddrPortFrom(node.Addr, 8111))
		responses, err := fleet.Ask(&client.Namespace, url, 4)
		if err != nil || fleet.Replicas(responses) != 2 || responses[0].Client != client.Addr6.String() {
			t.Errorf("%s returned %v, %v; want responses from both replicas with the client address %s", url, responses, err, client.Addr6)
		}
	}
	for _, task := range c.Running(first, "app") {
		from := story.Caller{Node: c.Nodes[0], Task: task.ID}
		if task.Node != first.Name {
			from.Node = c.Nodes[1]
		}
		for name, want := range map[string]int{"web": 1, "tasks.web": 2} {
			found, rcode, err := fleet.LookUp(nodes.NamespaceOfTask(from.Node, task.ID), name)
			if err != nil || len(found) != want || !netip.MustParseAddr(found[0]).Is6() {
				t.Fatalf("on %s, %s resolves to %v, %s, %v; want %d IPv6 addresses", task.Node, name, found, rcode, err, want)
			}
			replicas := make(map[string]bool)
			for i := range 4 {
				resp, err := from.Get(found[i%want])
				if err != nil {
					t.Errorf("request from %s to %s: %v", task.Node, name, err)
				}
				replicas[resp] = true
			}
			if len(replicas) != 2 {
				t.Errorf("requests from %s to %s reached %v, want both replicas", task.Node, name, replicas)
			}
		}
	}
	for _, node := range c.Nodes {
		if r := node.Muster("node", "doctor"); r.Exit != 0 {
			t.Errorf("node doctor on %s failed: %s%s", node.Name, r.Stdout, r.Stderr)
		}
	}
}
