package topology

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// pairUp forms a cluster of two nodes at the given addresses, and returns the warnings of init and join.
func pairUp(t *testing.T, f *fleet.Fleet, first, second netip.Addr) (warnings string) {
	t.Helper()
	f.Start()
	created := f.Nodes[0].Muster("swarm", "init", "--advertise-addr", first.String())
	token := strings.TrimSpace(f.Nodes[0].MustMuster("swarm", "join-token", "-q", "worker"))
	joined := f.Nodes[1].Muster("swarm", "join", "--token", token, "--advertise-addr", second.String(), netip.AddrPortFrom(first, 2377).String())
	if created.Exit != 0 || joined.Exit != 0 {
		t.Fatalf("init: %+v, join: %+v", created, joined)
	}
	f.AwaitReady(2)
	return created.Stderr + joined.Stderr
}

func expectClosed(t *testing.T, from *nodes.Namespace, to netip.Addr, port uint16) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if conn, err := from.Dial(ctx, "tcp", netip.AddrPortFrom(to, port).String()); err == nil {
		conn.Close()
		t.Errorf("port %d of %s is open", port, to)
	}
}

// The nftables example of the installation guide admits the nodes in both families, and no other host.
func TestTopologyGuideFirewall(t *testing.T) {
	t.Parallel()
	f := fleet.Of(nodes.New(t, 2), t)
	a, b := f.Nodes[0], f.Nodes[1]
	rules := strings.NewReplacer("192.0.2.10", a.Addr.String(), "192.0.2.19", b.Addr.String(), "2001:db8::10", a.Addr6.String(), "2001:db8::19", b.Addr6.String()).
		Replace(manual.Commands(t, "reference/hosts.md", "With nftables"))
	for _, n := range f.Nodes {
		story.HostShell(t, &n.Namespace, "nft -f - <<'END'"+rules+"END")
	}
	pairUp(t, f, a.Addr6, b.Addr6)
	f.CheckTopology(a.Addr, b.Addr6)
	for _, addr := range []netip.Addr{a.Addr, a.Addr6} {
		expectClosed(t, &f.Clients[0].Namespace, addr, 2377)
		conn, err := b.Dial(t.Context(), "tcp", netip.AddrPortFrom(addr, 2377).String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}

// Two nodes with public addresses use a private link, and a VPN's routing table takes all other destinations.
func TestTopologyPrivateLink(t *testing.T) {
	t.Parallel()
	f := fleet.Of(nodes.Build(t, nodes.Config{Nodes: 2, Public: true}), t)
	a, b, client := f.Nodes[0], f.Nodes[1], &f.Clients[0].Namespace
	private := netip.MustParseAddr("192.168.7.1")
	story.HostShell(t, &a.Namespace, "ip link add eth1 type veth peer name eth1 netns "+b.Path())
	for i, n := range f.Nodes {
		story.HostShell(t, &n.Namespace, fmt.Sprintf(`ip addr add 192.168.7.%d/24 dev eth1; ip link set eth1 up; ip rule add priority 5270 lookup 52
			for r in 'blackhole default' 'throw 192.168.7.0/24' 'throw 203.0.113.0/24'; do ip route add $r table 52; done`, i+1))
	}
	notices := pairUp(t, f, private, private.Next()) + a.Muster("node", "doctor").Stdout
	if strings.Count(notices, "also open on eth0 (203.0.113.") != 3 || !strings.Contains(notices, "2377/tcp") {
		t.Errorf("init, join and doctor must list the open ports:\n%s", notices)
	}
	f.CheckTopology(a.Addr, b.Addr)
	hub := f.TopologyTasks()[a.Name]
	if out := a.MustMuster("exec", hub, "wget", "-qO-", "http://"+fleet.TopologyService+".sealed/name"); !strings.HasPrefix(out, "node") {
		t.Errorf("SERVICE.NETWORK: %q", out)
	}

	a.MustMuster("service", "update", "--detach", "--publish-add", "192.168.7.1:9000:80", fleet.TopologyService)
	f.Eventually("the private port", fleet.Converge, func() error {
		_, err := b.Get("http://192.168.7.1:9000/name")
		return err
	})
	story.HostShell(t, client, fmt.Sprintf("ip route add %s via %s", private, a.Addr))
	expectClosed(t, client, private, 9000)

	// Send the second node's frames to the first node's private address over the public link.
	story.HostShell(t, &b.Namespace, fmt.Sprintf("ip route add default via %s table 7; ip rule add priority 5000 to %s ipproto udp dport 4789 lookup 7", a.Addr, private))
	expectClosed(t, &b.Namespace, netip.MustParseAddr("169.254.128.1"), 2377)
	if chain := story.HostShell(t, &a.Namespace, "nft list chain ip muster input | grep 'VXLAN from external'"); strings.Contains(chain, "packets 0 ") {
		t.Errorf("no frame was dropped: %s", chain)
	}

	story.HostShell(t, &a.Namespace, "ip rule add priority 100 lookup 52")
	if res := a.Muster("node", "doctor"); !strings.Contains(res.Stdout, "[route-diverted]") {
		t.Errorf("with an early routing rule: %+v", res)
	}
}
