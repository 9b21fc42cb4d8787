package topology

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

func startJoinLab(t *testing.T, config nodes.Config) story.JoinLab {
	t.Helper()
	config.Nodes = max(config.Nodes, 2)
	rack := nodes.Build(t, config)
	rack.Start()
	return story.JoinLab{Fleet: fleet.Of(rack, t), T: t, Manager: rack.Nodes[0], Joiner: rack.Nodes[1]}
}

// A join that fails or is interrupted leaves no trace, and keeps the host's containers and volumes.
func TestTopologyFailedJoin(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	l.Manager.MustMuster("swarm", "init", "--encrypt-data-path")
	l.Load(pack.Busybox("busybox:latest"))
	l.Manager.MustMuster("service", "create", "--detach", "--name", "web", "--mode", "global", "--init", "-p", "8080:80", "busybox", "httpd", "-f")
	l.Joiner.MustMuster("run", "-d", "--name", "own", "--init", "-v", "data:/data", "busybox", "sh", "-c", "echo kept >/data/file; sleep 1000")
	l.Eventually("the container's shell to start sleep", fleet.Converge, func() error {
		if running := l.Joiner.Inventory().OfTasks(); !slices.Contains(running, "process sleep") {
			return fmt.Errorf("the host has:\n%s", running)
		}
		return nil
	})

	l.Drop(l.Joiner, "tcp dport 2377")
	l.CheckUndone(func() {
		story.ExpectRejected(t, l.Joiner, l.Command("manager"), "cannot reach the new manager", "firewall")
	})

	l.Drop(l.Joiner, "udp dport 7947")
	l.CheckUndone(func() { story.ExpectRejected(t, l.Joiner, l.Command("worker"), "7947", "--skip-path-check") })
	for _, interrupt := range []func(){func() {}, func() { l.Joiner.Restart() }, func() { l.Joiner.KillDaemon(); l.Joiner.Start() }} {
		l.CheckUndone(func() {
			ctx, killClient := context.WithCancel(t.Context())
			defer killClient()
			client := l.Joiner.MusterCommand(ctx, l.Command("manager")...)
			if err := client.Start(); err != nil {
				t.Fatal(err)
			}
			l.AwaitNodes("Ready/Active Ready/Drain")
			interrupt()
			killClient()
			_ = client.Wait()
		})
	}
	if volumes, tasks := l.Manager.MustMuster("volume", "ls", "-q"), l.Manager.MustMuster("service", "ps", "-q", "web"); volumes != "" || len(strings.Fields(tasks)) != 1 {
		t.Errorf("the cluster has the volumes %q and the tasks %q, want no volume and one task", volumes, tasks)
	}

	l.Joiner.MustMuster(l.Command("worker", "--skip-path-check")...)
	if volumes, file := l.Manager.MustMuster("volume", "ls", "-q"), l.Joiner.MustMuster("exec", "own", "cat", "/data/file"); volumes != "data\n" || file != "kept\n" {
		t.Errorf("the cluster has the volumes %q, and the container's file contains %q", volumes, file)
	}
	l.AwaitNodes("Ready/Active Ready/Active")
}

// An unencrypted cluster rejects a worker behind a home router. After the remedy, the printed command works.
func TestTopologyMasqueradedWorker(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{Public: true, Sites: map[int]nodes.Site{2: {NAT: nodes.Masquerade, Private: "192.168.1.10/24"}}})
	l.Manager.MustMuster("swarm", "init")
	l.CheckUndone(func() {
		story.ExpectRejected(t, l.Joiner, l.Command("worker"), "behind NAT", "--advertise-addr "+l.Joiner.Addr.String(), "--encrypt-data-path",
			"[2377/tcp 7946/tcp 7946/udp 7947/udp 4789/udp]")
	})
	story.HostShell(t, nodes.RouterOf(l.Joiner), "nft add rule ip site inbound iifname eth0 meta l4proto '{ tcp, udp }' th dport '{ 2377, 4789, 7946, 7947 }' dnat to 192.168.1.10")
	l.Joiner.MustMuster(l.Command("worker")...)
	l.CheckTopology()
}

// A dual-stack host joins an IPv6 cluster with its IPv6 address, whichever address of the manager it contacts.
func TestTopologyDualStackJoinsIPv6(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	l.Manager.MustMuster("swarm", "init", "--advertise-addr", l.Manager.Addr6.String())
	story.ExpectRejected(t, l.Joiner, l.Command("worker", "--advertise-addr", l.Joiner.Addr.String()), "address family", "--advertise-addr")
	l.Joiner.MustMuster(append(l.Command("worker")[:4], l.Manager.Addr.String())...)
	l.Joiner.MustMuster("swarm", "leave")
	l.Joiner.MustMuster(l.Command("worker")...)
	l.CheckTopology(l.Manager.Addr6)
}

// The hosts have Docker's bridges and Swarm's ports, and the joining host has a VPN.
func TestTopologyBesideSwarm(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{})
	for _, n := range l.Nodes {
		story.HostShell(t, &n.Namespace, "ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0")
		for _, addr := range []string{":7946", ":4789"} {
			var socket net.PacketConn
			if err := n.Do(func() (err error) { socket, err = net.ListenPacket("udp", addr); return err }); err != nil {
				t.Fatal(err)
			}
			defer socket.Close()
		}
	}
	story.HostShell(t, &l.Joiner.Namespace, "ip link add vpn0 up type bridge; ip addr add 100.64.0.7/32 dev vpn0")
	story.ExpectRejected(t, l.Manager, []string{"swarm", "init", "--advertise-addr", "eth0"}, "7946", "--gossip-port", "4789", "--data-path-port")
	l.Manager.Restart("--gossip-port", "7950")
	l.Manager.MustMuster("swarm", "init", "--data-path-port", "4790")
	story.ExpectRejected(t, l.Joiner, l.Command("worker"), "7946", "--gossip-port")
	l.Joiner.Restart("--gossip-port", "7950")
	l.Joiner.MustMuster(l.Command("worker")...)
	l.CheckTopology()
}

// Each host has a /32 address in the default address pool, and a link route to its gateway.
func TestTopologyGoogleCloud(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		addrs, flags []string
	}{
		"two regions":  {addrs: []string{"10.132.0.2", "10.128.0.2"}},
		"first region": {addrs: []string{"10.128.15.200", "10.128.1.2"}},
		"fixed pool":   {addrs: []string{"10.128.15.200", "10.128.1.2"}, flags: []string{"--default-addr-pool", "10.128.0.0/9"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startJoinLab(t, nodes.Config{})
			router := &l.Clients[0].Namespace
			story.HostShell(t, router, "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects")
			for i, n := range l.Nodes {
				n.Addr = netip.MustParseAddr(tt.addrs[i])
				gateway := netip.PrefixFrom(n.Addr, 20).Masked().Addr().Next()
				story.HostShell(t, router, fmt.Sprintf("ip addr replace %s/20 dev eth0", gateway))
				story.HostShell(t, &n.Namespace, fmt.Sprintf("ip -4 addr flush dev eth0; ip addr add %s/32 dev eth0; ip route add %s dev eth0; ip route add default via %[2]s", n.Addr, gateway))
			}
			l.Manager.MustMuster(append([]string{"swarm", "init"}, tt.flags...)...)
			for _, network := range []string{"one", "two"} {
				l.Manager.MustMuster("network", "create", "--driver", "overlay", network)
			}
			l.Joiner.MustMuster(l.Command("worker")...)
			l.CheckTopology()
		})
	}
}

func TestBridgeSubnetAvoidsTheGateway(t *testing.T) {
	t.Parallel()
	n := nodes.New(t, 1).Nodes[0]
	story.HostShell(t, &n.Namespace, "ip route replace default via 172.18.0.1 dev eth0 onlink")
	n.Start()
	n.MustMuster("network", "create", "--driver", "bridge", "own")
	if out := n.MustMuster("network", "inspect", "own"); !strings.Contains(out, "172.19.0.0/16") {
		t.Errorf("the network is %s, want the subnet after the gateway's", out)
	}
}

// One reachable manager is enough, even before the others are marked down.
func TestJoinWhileAManagerIsDown(t *testing.T) {
	t.Parallel()
	l := startJoinLab(t, nodes.Config{Nodes: 4})
	l.Manager.MustMuster("swarm", "init", "--encrypt-data-path", "--autolock")
	l.Join(l.Nodes[2], "manager")
	l.Join(l.Nodes[3], "manager")
	l.Nodes[3].Kill()
	l.Join(l.Joiner, "worker")
}

func TestJoinThePreviousRelease(t *testing.T) {
	t.Parallel()
	// Release 0.3.0 predates the checks of a join.
	for _, commit := range []string{"eb4b120e", "36fc1061", releases.Newest(t).Name()} {
		t.Run(commit, func(t *testing.T) {
			rack := nodes.New(t, 3)
			rack.Install(releases.Binary(t, commit), rack.Nodes[0])
			fleet.Make(rack, t, 2)
		})
	}
}
