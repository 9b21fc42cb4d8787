package ingress

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// These rule sets have the structure that ufw 0.36, Docker and firewalld 1.3 load.
const (
	ufwRules = `for ipt in iptables-nft ip6tables-nft; do
		$ipt -P FORWARD DROP; $ipt -N ufw-before-forward; $ipt -N ufw-user-forward; $ipt -A FORWARD -j ufw-before-forward
		$ipt -A ufw-before-forward -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
		$ipt -A ufw-before-forward -p icmp -j ACCEPT; $ipt -A ufw-before-forward -p icmpv6 -j ACCEPT
		$ipt -A ufw-before-forward -j ufw-user-forward; done`
	dockerRules    = `$ipt -P FORWARD DROP; $ipt -N DOCKER-USER; $ipt -A FORWARD -j DOCKER-USER; $ipt -A DOCKER-USER -j RETURN`
	firewalldRules = `nft 'table inet firewalld { chain filter_FORWARD { type filter hook forward priority 10;
		ct state established,related accept; ct status dnat accept; iifname "mt*" accept; reject with icmpx admin-prohibited; }; }'`
	flushFirewalls = `for t in 'ip filter' 'ip6 filter' 'inet firewalld' 'inet host'; do nft add table $t; nft delete table $t; done
		for ipt in iptables-legacy ip6tables-legacy; do $ipt -P FORWARD ACCEPT; $ipt -F; $ipt -X; done`
)

func hostChain(hook, rules string) string {
	return "nft 'table inet host { chain c { type filter hook " + hook + " priority 0; " + rules + "; }; }'"
}

// TestFirewalls loads a firewall, and checks the finding. The test also runs the finding's commands, unless they need a
// front end such as ufw. The commands must restore the traffic.
func TestFirewalls(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, false)
	needs.Programs(t, "iptables-nft", "iptables-legacy")
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.publish(8002, l.task(1, "b"))
	l.apply()
	n := l.nodes[0]
	const everything = "from clients to tasks, from tasks to external hosts, between tasks, from clients to other nodes, from other nodes to tasks"
	for name, tt := range map[string]struct{ rules, chain, lost, command string }{
		"ufw accepts ping": {ufwRules, "FORWARD of table ip6 filter (ufw)", everything + " (TCP and UDP over IPv4 and IPv6)", "ufw route allow in on $d; ufw route allow out on $d"},
		"ufw, one direction": {
			ufwRules + "; for ipt in iptables-nft ip6tables-nft; do $ipt -A ufw-user-forward -i mt+ -j ACCEPT; done",
			"(ufw)", "from clients to tasks, from clients to other nodes, from other nodes to tasks (", "ufw route",
		},
		"firewalld without the overlay": {firewalldRules, "filter_FORWARD of table inet firewalld", "from other nodes to tasks (", "--zone=trusted --add-interface=$d"},
		"a drop in DOCKER-USER":         {"ipt=iptables-nft; " + dockerRules + "; $ipt -I DOCKER-USER -j DROP", "FORWARD of table ip filter (Docker)", "over IPv4)", "iptables-nft -I DOCKER-USER"},
		"the same on iptables-legacy":   {"ipt=iptables-legacy; " + dockerRules + "; $ipt -I DOCKER-USER -j DROP", "iptables-legacy chain FORWARD of table filter (Docker)", everything, "iptables-legacy -I DOCKER-USER"},
		"ip6tables-legacy rejects":      {"ip6tables-legacy -A FORWARD -j REJECT", "ip6tables-legacy chain FORWARD", "over IPv6)", "ip6tables-legacy -I FORWARD"},
		"nftables policy":               {hostChain("forward", "policy drop"), "chain c of table inet host", everything, "nft insert rule inet host c"},
		"only UDP":                      {hostChain("forward", "meta l4proto udp drop"), "inet host", "(UDP over", "nft insert"},
		"reverse path without the mark": {hostChain("prerouting", "fib saddr . iif oif missing drop"), "inet host", "from other nodes to tasks (", "nft insert"},
		"the second of two firewalls": {
			firewalldRules + `; nft insert rule inet firewalld filter_FORWARD iifname mu0 accept; iptables-legacy -A FORWARD -p tcp -j DROP`,
			"iptables-legacy chain FORWARD of table filter drops", "(TCP over IPv4)", "iptables-legacy -I FORWARD",
		},
	} {
		t.Run(name, func(t *testing.T) {
			l.in(n.netns, "sh", "-ec", tt.rules)
			defer l.in(n.netns, "sh", "-ec", flushFirewalls)
			err := n.plane.Obstructed(t.Context())
			f, ok := errors.AsType[*Finding](err)
			if !ok || !strings.Contains(f.Text, tt.chain) || !strings.Contains(f.Text, tt.lost) || len(f.Commands) != 1 || !strings.Contains(f.Commands[0], tt.command) {
				t.Fatalf("got %v (%+v), want %q, %q and the command %q", err, f, tt.chain, tt.lost, tt.command)
			}
			if strings.Contains(f.Commands[0], "ufw") || strings.Contains(f.Commands[0], "firewall-cmd") {
				return
			}
			l.in(n.netns, "sh", "-ec", f.Commands[0])
			if err := n.plane.Obstructed(t.Context()); err != nil {
				t.Errorf("after %s: %v", f.Commands[0], err)
			}
			l.expectAllPaths(t)
		})
	}
	if left := l.in(n.netns, "sh", "-c", "ip -o link; nft list tables"); strings.Contains(left, "probe") {
		t.Errorf("the probe left something behind:\n%s", left)
	}
}

// expectAllPaths connects to ports 8001 and 8002 through both nodes, with each protocol and family.
func (l *lab) expectAllPaths(t *testing.T) {
	t.Helper()
	for _, node := range []string{"10.77.0.101", "10.77.0.102", "[fd77::101]", "[fd77::102]"} {
		for port, task := range map[string]string{":8001": "a saw", ":8002": "b saw"} {
			for _, protocol := range []string{"tcp", "udp"} {
				if got := l.get(l.client, protocol, node+port); !strings.HasPrefix(got, task) {
					t.Errorf("%s to %s: %s", protocol, node+port, got)
				}
			}
		}
	}
}

// TestStrictReversePathFilter loads firewalld's IPv6_rpfilter rule, for both families, at the priorities that its
// versions use.
func TestStrictReversePathFilter(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, false)
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.publish(8002, l.task(1, "b"))
	l.apply()
	for _, n := range l.nodes {
		for chain, priority := range map[string]string{"raw_PREROUTING": "-290", "mangle_PREROUTING": "-140", "filter_PREROUTING": "10"} {
			l.in(n.netns, "nft", "table inet firewalld { chain "+chain+" { type filter hook prerouting priority "+priority+
				"; icmpv6 type nd-neighbor-solicit accept; fib saddr . mark . iif oif missing drop; }; }")
		}
	}
	l.expectAllPaths(t)
	if got := l.nodes[0].plane.Probe(t.Context()); len(got) > 0 {
		t.Errorf("findings: %v", got)
	}
}

// TestIdleFirewallCheckCreatesNoDevices checks that the probe is repeated only after the rules change. Each probe
// creates devices, and the host logs every new device.
func TestIdleFirewallCheckCreatesNoDevices(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	needs.Programs(t, "iptables-nft", "iptables-legacy")
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.apply()
	n := l.nodes[0]
	l.in(n.netns, "sh", "-ec", `iptables-legacy -A FORWARD -j ACCEPT; iptables-nft -A FORWARD -m limit --limit 3/min -j ACCEPT
		nft 'table inet host { set allowed { type ifname; }; set banned { type ipv4_addr; }; chain c { type filter hook forward priority 0; counter; }; }'`)
	// The kernel does not reuse interface indexes, so a new device's index shows how many devices were created before
	// it.
	nextIndex := func() (index int) {
		out := l.in(n.netns, "sh", "-ec", "ip link add counter type bridge; ip -o link show counter; ip link del counter")
		if _, err := fmt.Sscanf(out, "%d:", &index); err != nil {
			t.Fatal(err)
		}
		return index
	}
	for _, tt := range []struct {
		change string
		probes bool
	}{
		{"true", true},
		{"true", false},
		{"nft add element inet host banned { 192.0.2.1 }", false},
		{"nft add element inet host allowed { mu0 }", true},
		{"iptables-legacy -P FORWARD DROP", true},
		{"iptables-nft -R FORWARD 1 -m limit --limit 4/min -j ACCEPT", true},
	} {
		l.in(n.netns, "sh", "-ec", tt.change)
		l.get(l.client, "tcp", "10.77.0.101:8001") // advances the counters
		before := nextIndex()
		if err := n.plane.Obstructed(t.Context()); err != nil {
			t.Fatal(err)
		}
		if probed := nextIndex() > before+1; probed != tt.probes {
			t.Errorf("after %q: created devices: %t, want %t", tt.change, probed, tt.probes)
		}
	}
}

// TestBlockedTunnelCommands blocks the input of each tunnel on both nodes, and runs the commands of the findings.
func TestBlockedTunnelCommands(t *testing.T) {
	t.Parallel()
	const allowed = "policy drop; ct state established,related accept; meta l4proto { icmp, icmpv6 } accept"
	for name, tt := range map[string]struct {
		encrypt, all bool
		rules, want  string
	}{
		"VXLAN":                        {false, false, allowed, "does not respond through the tunnel"},
		"VXLAN inside WireGuard":       {true, false, allowed + "; ip saddr 10.77.0.0/24 accept", "blocks UDP port 4789 on the device muwg0"},
		"all traffic inside WireGuard": {true, true, allowed + "; ip saddr 10.77.0.0/24 accept", "blocks UDP port 4789 on the device muwg0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, false)
			if tt.encrypt {
				l.encrypt(tt.all)
			}
			l.apply()
			for _, n := range l.nodes {
				if tt.encrypt {
					if err := n.plane.encryption.Ready(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
			}
			awaitNoFindings := func(stage string) {
				var got []Finding
				for range 10 { // the first handshake may be retried
					if got = l.nodes[0].plane.Probe(t.Context()); len(got) == 0 {
						return
					}
				}
				t.Fatalf("findings %s: %v", stage, got)
			}
			awaitNoFindings("without a firewall")
			for _, n := range l.nodes {
				l.in(n.netns, "sh", "-ec", hostChain("input", tt.rules))
			}
			commands := make(map[string]string)
			for _, n := range l.nodes {
				got := n.plane.Probe(t.Context())
				if len(got) != 1 || !strings.Contains(got[0].Text, tt.want) {
					t.Fatalf("findings: %v, want %q", got, tt.want)
				}
				commands[n.netns] = strings.Join(got[0].Commands, "\n")
			}
			for netns, script := range commands {
				l.in(netns, "sh", "-ec", script)
			}
			awaitNoFindings(fmt.Sprint("after ", commands))
		})
	}
}

// TestDeletedRulesAreRecorded checks that the plane records the deletion of its routing rules. The finding about
// systemd-networkd depends on that record.
func TestDeletedRulesAreRecorded(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	n := l.nodes[0]
	for _, tt := range []struct {
		harm string
		want bool
	}{{"nft flush ruleset", false}, {"ip rule del priority 4791", true}} {
		l.in(n.netns, "sh", "-ec", tt.harm)
		l.applyNode(0, true)
		if got := n.plane.lostRules.Load(); got != tt.want {
			t.Errorf("after %q: rules were lost: %t, want %t", tt.harm, got, tt.want)
		}
	}
}

// TestFirewallRulesForOnePort checks that a port is reported if a change of the rules closes it.
func TestFirewallRulesForOnePort(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, false)
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.publish(8002, l.task(1, "b"))
	l.apply()
	n := l.nodes[0]
	expect := func(stage, ports string) {
		t.Helper()
		got, err := "", n.plane.Obstructed(t.Context())
		if f, ok := errors.AsType[*Finding](err); ok && f.Fault == PortDropped && f.Text == err.Error() {
			got = strings.Join(f.Ports, " ")
		} else if err != nil {
			got = err.Error()
		}
		if got != ports {
			t.Errorf("%s: got %q, want %q", stage, got, ports)
		}
		for _, port := range []string{"8001/tcp", "8002/tcp"} {
			if drops := n.plane.forwarding.Drops(port, false); drops != (port == ports) {
				t.Errorf("%s: %s is dropped: %t", stage, port, drops)
			}
		}
	}
	l.in(n.netns, "sh", "-ec", "ip link add uplink type bridge; ip link set uplink up; ip route add 198.51.100.0/24 dev uplink")
	l.in(n.netns, "nft", "table inet host { chain raw { type filter hook prerouting priority -250; tcp dport 8002 drop; }; }")
	expect("closed from the start", "")
	for rule, ports := range map[string]string{
		"prerouting priority -250; tcp dport 8001 drop":                          "8001/tcp",
		"forward priority 0; meta l4proto udp ct original proto-dst 8002 reject": "8002/udp",
		`forward priority 0; oifname "uplink" ct state new drop`:                 "external hosts",
		"prerouting priority -300; tcp dport 8001 notrack":                       "8001/tcp",
		"prerouting priority -300; tcp dport 443 notrack":                        "external hosts",
		"prerouting priority -100; tcp dport 8001 redirect to :9":                "8001/tcp",
		"prerouting priority -110; tcp dport 8001 dnat ip to 198.51.100.7":       "8001/tcp",
		"prerouting priority -100; tcp dport 25 redirect to :9":                  "",
		"forward priority 0; tcp dport 25 drop":                                  "",
	} {
		kind := "filter"
		if strings.Contains(rule, " to ") {
			kind = "nat"
		}
		l.in(n.netns, "nft", "table inet new { chain c { type "+kind+" hook "+rule+"; }; }")
		expect(rule, ports)
		l.in(n.netns, "nft", "delete table inet new")
		expect("after "+rule, "")
	}
	for rule, want := range map[string]bool{
		"policy drop":            true,
		`iifname "mu0" drop`:     true,
		"meta l4proto udp drop":  false,
		"meta nfproto ipv6 drop": false,
	} {
		l.in(n.netns, "nft", "table inet new { chain c { type filter hook forward priority 0; "+rule+"; }; }")
		err := n.plane.Obstructed(t.Context())
		if drops := n.plane.forwarding.Drops("8001/tcp", false); err == nil || drops != want {
			t.Errorf("%s: 8001/tcp is dropped: %t, with the error %v", rule, drops, err)
		}
		l.in(n.netns, "nft", "delete table inet new")
		expect("after "+rule, "")
	}
	l.in(n.netns, "nft", "table inet host { chain later { type filter hook forward priority 0; meta l4proto tcp ct original proto-dst 8001 drop; }; }")
	expect("before the firewall is removed", "8001/tcp")
	l.in(n.netns, "nft", "delete table inet host")
	expect("without a firewall", "")
}

// TestAFailedProbeKeepsTheKnownDrops checks that a node does not blame its peers for its own firewall while it cannot
// probe that firewall.
func TestAFailedProbeKeepsTheKnownDrops(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.apply()
	n := l.nodes[0]
	l.in(n.netns, "nft", "table inet host { chain c { type filter hook forward priority 0; policy drop; }; }")
	if err := n.plane.Obstructed(t.Context()); err == nil {
		t.Fatal("the policy drop is not reported")
	}

	l.in(n.netns, "ip", "link", "add", "probe-mt", "type", "bridge") // takes the name of the probe's veth
	n.plane.forwarding.Forget()
	if err := n.plane.Obstructed(t.Context()); err == nil || !strings.Contains(err.Error(), "probe the firewall") {
		t.Fatalf("the probe did not fail: %v", err)
	}
	if !n.plane.forwarding.Drops("8001/tcp", false) {
		t.Error("the failed probe discarded the earlier result")
	}
}
