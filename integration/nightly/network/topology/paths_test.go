package topology

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// awaitStatus waits until the managers have stored a text about each node.
func (s sites) awaitStatus(text string, of ...*nodes.Node) {
	s.t.Helper()
	for _, n := range of {
		s.await(s.Nodes[0], text, "node", "inspect", "--format", "<{{.Status.Message}}>", n.Name)
	}
}

// TestConnectionsAvoidBrokenTunnels closes first the plain and then the encrypted tunnel of a node that stays Ready.
func TestConnectionsAvoidBrokenTunnels(t *testing.T) {
	t.Parallel()
	c := sites{fleet.Start(t, 2, 1), t}
	first, second := c.Nodes[0], c.Nodes[1]
	c.DeployTopology()
	first.MustMuster("service", "create", "--detach", "--name", "rr", "--mode", "global", "--init", "--network", "sealed", "--endpoint-mode", "dnsrr",
		"--route", "host=rr.test,port=80,tls=off", "--env", "NODE={{.Node.Hostname}}", "busybox", "sh", "-c", "echo $NODE >name; exec httpd -f")
	c.AwaitRunning("rr", 2)
	tasks := c.TopologyTasks()
	expect := func(plain, encrypted int) {
		t.Helper()
		const get = "timeout 2 wget -qO- "
		for command, want := range map[string]int{
			fmt.Sprintf(get+"%s:%d/name", first.Addr, fleet.TopologyPort):   plain,
			fmt.Sprintf(get+"--header 'Host: rr.test' %s/name", first.Addr): plain,
			get + "topology/name":                             encrypted,
			"nslookup -type=a rr. | grep -o ' 10[.].*'":       encrypted,
			"nslookup -type=a tasks.rr. | grep -o ' 10[.].*'": 2,
		} {
			c.Eventually(fmt.Sprintf("%d results of %q", want, command), fleet.Converge, func() error {
				res := first.Muster("exec", tasks[first.Name], "sh", "-ec", strings.Repeat(command+"; ", 8))
				if res.Exit != 0 || len(slices.Compact(slices.Sorted(strings.FieldsSeq(res.Stdout)))) != want {
					return fmt.Errorf("%+v", res)
				}
				return nil
			})
		}
	}
	expect(2, 2)

	story.HostShell(t, &second.Namespace, "nft 'table inet fw { chain in { type filter hook input priority 0; iifname eth0 udp dport 4789 drop; }; }'")
	expect(1, 2)
	c.awaitStatus("UDP port 4789 is blocked", first, second)

	story.HostShell(t, &second.Namespace, "nft 'flush chain inet fw in; add rule inet fw in udp dport 7947 drop'")
	expect(2, 1)
	c.awaitStatus("UDP port 7947 is blocked", first, second)

	story.HostShell(t, &second.Namespace, "nft delete table inet fw")
	expect(2, 2)
	c.awaitStatus("<>", first, second)
	if now := c.TopologyTasks(); now[second.Name] != tasks[second.Name] {
		t.Errorf("tasks changed from %v to %v", tasks, now)
	}
}

// TestTunnelsWorkWithoutDaemon stops a worker's daemon for as long as its peer takes to detect the broken tunnel to a
// third node.
func TestTunnelsWorkWithoutDaemon(t *testing.T) {
	t.Parallel()
	c := sites{fleet.Start(t, 3, 1), t}
	first, stopped, broken := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.CheckTopology()
	stopped.Stop()
	story.HostShell(t, &broken.Namespace, "nft 'table inet fw { chain in { type filter hook input priority 0; udp dport 4789 drop; }; }'")
	c.awaitStatus(broken.Name, first)
	if status := first.MustMuster("node", "inspect", "--format", "{{.Status.Message}}", first.Name); strings.Contains(status, stopped.Name) {
		t.Errorf("a stopped daemon counts as a broken tunnel: %s", status)
	}
}

// TestTopologyNamesBrokenPaths has one worker behind a home router, and two workers without a route between them.
func TestTopologyNamesBrokenPaths(t *testing.T) {
	t.Parallel()
	c := startSites(t, nodes.Site{}, nodes.Site{}, nodes.Site{}, homeSite)
	first, home := c.Nodes[0], c.Nodes[3]
	first.MustMuster("swarm", "init", "--advertise-addr", first.Addr.String())
	c.Join(c.Nodes[1], "worker")
	c.Join(c.Nodes[2], "worker")
	story.HostShell(t, &c.Nodes[1].Namespace, "ip route add blackhole "+c.Nodes[2].Addr.String())
	c.awaitStatus("neither UDP port 4789 nor TCP port 2377 responds", c.Nodes[1:3]...)
	c.awaitStatus("<>", first)

	home.MustMuster("swarm", "join", "--skip-path-check", "--token", first.MustMuster("swarm", "join-token", "-q", "worker"), first.Addr.String())
	c.awaitStatus("behind NAT: its data-path address is 192.168.1.10, but other hosts see it as "+home.Addr.String(), first, home)
}

// TestTopologyWithSmallMTU puts a router with a small MTU between two nodes whose interfaces have 1500.
func TestTopologyWithSmallMTU(t *testing.T) {
	t.Parallel()
	const blackHole = `nft 'table inet hole { chain pre { type filter hook prerouting priority -500; %s; };
		chain out { type filter hook output priority 0; icmp type destination-unreachable drop; icmpv6 type packet-too-big drop; }; }'`
	for _, tt := range []struct {
		mtu  int
		icmp bool
	}{{1420, true}, {1280, true}, {1420, false}, {1280, false}} {
		t.Run(fmt.Sprintf("%d,icmp=%t", tt.mtu, tt.icmp), func(t *testing.T) {
			t.Parallel()
			c := startSites(t, nodes.Site{}, nodes.Site{MTU: tt.mtu})
			first, second := c.Nodes[0], c.Nodes[1]
			if !tt.icmp {
				// The two routers drop ICMP and fragments.
				for _, n := range c.Nodes {
					story.HostShell(t, nodes.RouterOf(n), fmt.Sprintf(blackHole, "ip frag-off & 0x3fff != 0 drop"))
				}
				story.HostShell(t, &second.Namespace, "nft 'table inet hole { chain pre { type filter hook prerouting priority -500; ip frag-off & 0x3fff != 0 drop; }; }'")
			}
			fleet.Make(c.Rack, t, 1)
			c.CheckTopology(first.Addr, first.Addr6)
			c.Eventually("routes that avoid fragments", fleet.Converge, func() error {
				routes, err := first.Output(t.Context(), "ip", "route")
				for _, mtu := range []int{tt.mtu - 50, (tt.mtu-60)&^15 - 50} {
					if !strings.Contains(routes, fmt.Sprint("mtu ", mtu)) {
						return fmt.Errorf("no route has the MTU %d: %s", mtu, routes)
					}
				}
				return err
			})
			if !tt.icmp {
				c.awaitStatus(fmt.Sprintf("MTU must be %d at most", tt.mtu), first, second)
				for _, n := range c.Nodes {
					story.HostShell(t, &n.Namespace, fmt.Sprint("ip link set eth0 mtu ", tt.mtu))
				}
			}
			c.awaitStatus("<>", first, second)
		})
	}
}

// TestTaskListensOnlyOnIPv4 publishes such a task first in both address families, and then only for IPv6 clients.
func TestTaskListensOnlyOnIPv4(t *testing.T) {
	t.Parallel()
	c := sites{fleet.Start(t, 1, 1), t}
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	for name, publish := range map[string]string{"both": "8080:80", "six": netip.AddrPortFrom(n.Addr6, 8081).String() + ":80"} {
		n.MustMuster("service", "create", "--detach", "--name", name, "--init", "--publish", publish, "busybox", "httpd", "-f", "-p", "0.0.0.0:80")
		c.AwaitRunning(name, 1)
	}
	c.awaitStatus("8081/tcp refuses IPv6 clients", n)
	story.AwaitWhy(t, n, 6, story.Breakage{Command: "service why six", First: "^not listening: "})
	c.await(n, "IPv6 clients are refused", "service", "why", "both")
	n.MustMuster("service", "update", "--detach", "--args", "httpd -f -p [::]:80", "six")
	c.awaitStatus("<>", n)
}
