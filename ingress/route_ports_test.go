package ingress

import (
	"errors"
	"strings"
	"testing"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/route/closedport"
)

// These rule sets have the structure that Oracle's images, ufw 0.36 and firewalld 1.3 load.
const (
	oracleInput = `$ipt -A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT; $ipt -A INPUT -p icmp -j ACCEPT; $ipt -A INPUT -p icmpv6 -j ACCEPT
		$ipt -A INPUT -i lo -j ACCEPT; $ipt -A INPUT -p udp --sport 123 -j ACCEPT; $ipt -A INPUT -p tcp -m state --state NEW -m tcp --dport 22 -j ACCEPT
		$ipt -A INPUT -j REJECT;`
	ufwInput = `$ipt -P INPUT DROP; for c in ufw-before-input ufw-not-local ufw-user-input ufw-user-forward; do $ipt -N $c; done
		$ipt -A INPUT -j ufw-before-input; $ipt -A INPUT -m limit --limit 3/min -j LOG
		$ipt -A ufw-before-input -i lo -j ACCEPT; $ipt -A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
		$ipt -A ufw-before-input -j ufw-not-local; $ipt -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN; $ipt -A ufw-not-local -j DROP
		$ipt -A ufw-before-input -j ufw-user-input; $ipt -A ufw-user-input -p tcp -m multiport --dports 22,2377:7946 -j ACCEPT;`
	firewalldInput = `nft 'table inet firewalld {
		chain public { tcp dport 22 ct state { new, untracked } accept; ip6 daddr fe80::/64 udp dport 546 accept; meta l4proto { icmp, icmpv6 } accept; reject; }
		chain trusted { accept; }
		chain zones { iifname "mt*" goto trusted; iifname "mu0" goto trusted; iifname "docker0" goto trusted; goto public; }
		chain filter_INPUT { type filter hook input priority 10; ct state { established, related } accept; ct status dnat accept
			iifname "lo" accept; ct state invalid drop; jump zones; reject with icmpx admin-prohibited; }; }';`
	resetInput = `for ipt in iptables-legacy ip6tables-legacy; do $ipt -P INPUT ACCEPT; done;` + flushFirewalls
)

type inputCase struct{ rules, closed string }

// inputCases returns firewalls, and the ports for which they are reported on a node that has a route with TLS.
func inputCases() map[string]inputCase {
	const both, base = "80/tcp and 443/tcp", "policy drop; iif lo accept; meta l4proto icmpv6 accept; ct state vmap { established : accept, invalid : drop }; "
	native := func(rules string) string { return hostChain("input", base+rules) }
	cases := map[string]inputCase{
		"firewalld":             {firewalldInput + "ip link add docker0 type bridge; ip addr add 172.17.0.1/16 dev docker0", both},
		"firewalld with HTTPS":  {firewalldInput + "nft insert rule inet firewalld public tcp dport 443 ct state '{ new, untracked }' accept", ""},
		"firewalld source zone": {firewalldInput + "nft insert rule inet firewalld zones ip saddr 192.0.2.0/24 goto trusted", ""},
		"other ports":           {native("tcp dport { 22, 81-442, 444-65535 } accept; udp dport 443 accept; tcp dport < 80 accept"), both},
		"only port 80":          {native("tcp dport { 22, 80 } accept"), "443/tcp"},
		"an interval":           {native("tcp dport { 22, 400-443 } accept"), ""},
		"a range":               {native("tcp dport 1-1024 accept"), ""},
		"a negation":            {native("tcp dport != { 25, 587 } accept"), ""},
		"a verdict map":         {native("tcp dport vmap { 80 : drop, 443 : accept }"), ""},
		"a map of clients":      {native("ip saddr vmap { 192.0.2.0/24 : accept, 198.51.100.0/24 : drop }"), ""},
		"a concatenation":       {native("meta l4proto . th dport { tcp . 22, udp . 443 } accept"), both},
		"a CDN's ranges":        {native("ip saddr { 192.0.2.0/24, 198.51.100.0/24 } tcp dport 443 accept"), ""},
		"a CDN over IPv6":       {native("ip6 saddr 2001:db8::/32 tcp dport 443 accept"), ""},
		"a rate limit":          {native("tcp dport 443 tcp flags syn limit rate 10/second accept"), ""},
		"an unknown expression": {native("tcp dport 443 socket transparent 0 accept"), ""},
		"a trusted device":      {native("iifname { e0, e9 } accept"), ""},
		"a dormant table":       {native("counter") + "; nft 'add table inet host { flags dormant; }'", ""},
		"before routing":        {hostChain("prerouting", "iifname e0 tcp dport 443 drop"), "443/tcp"},
		"all but a CDN":         {hostChain("prerouting", "iifname e0 ip saddr != 192.0.2.1 tcp dport { 80, 443 } drop"), ""},
	}
	for _, backend := range []string{"iptables-nft", "iptables-legacy"} {
		for name, tt := range map[string]inputCase{
			"Oracle":             {oracleInput, both},
			"after the REJECT":   {oracleInput + "$ipt -A INPUT -p tcp --dport 443 -j ACCEPT", both},
			"before the REJECT":  {oracleInput + "$ipt -I INPUT -p tcp --syn --dport 443 -m conntrack --ctstate NEW -m comment --comment web -j ACCEPT", ""},
			"a private network":  {oracleInput + "$ipt -I INPUT -s 10.0.0.0/8 -j ACCEPT", ""},
			"another address":    {oracleInput + "$ipt -I INPUT -d 127.0.0.0/8 -j ACCEPT; $ipt -I INPUT ! -i e+ -j ACCEPT", both},
			"a chain for a CDN":  {oracleInput + "$ipt -N cdn; $ipt -A cdn -s 192.0.2.0/24 -j ACCEPT; $ipt -I INPUT -p tcp -m multiport --dports 80,443 -g cdn", ""},
			"a block list":       {"$ipt -N bans; $ipt -A bans -s 192.0.2.1 -j REJECT; $ipt -A INPUT -j bans; $ipt -A INPUT", ""},
			"ufw":                {ufwInput, both},
			"ufw with a range":   {ufwInput + "$ipt -A ufw-user-input -p tcp -m multiport --dports 25,400:500 -j ACCEPT", ""},
			"ufw for a CDN":      {ufwInput + "$ipt -A ufw-user-input -s 192.0.2.0/24 -p tcp --dport 443 -j ACCEPT", ""},
			"Oracle, also IPv6":  {oracleInput + "ipt=ip6${ipt#ip};" + oracleInput, both},
			"only IPv6 rejected": {"ipt=ip6${ipt#ip};" + oracleInput, ""},
		} {
			cases[backend+", "+name] = inputCase{"ipt=" + backend + ";" + tt.rules, tt.closed}
		}
	}
	return cases
}

// closedRoutePorts returns the finding of the first node, or nil.
func (l *lab) closedRoutePorts(t *testing.T, plain, secure bool) *closedport.Error {
	t.Helper()
	w := l.want(0)
	w.HTTPRoutes, w.HTTPSRoutes = plain, secure
	l.nodes[0].plane.Set(w)
	err := l.nodes[0].plane.Obstructed(t.Context())
	f, ok := errors.AsType[*closedport.Error](err)
	if !ok && err != nil {
		t.Fatal(err)
	}
	return f
}

// TestClosedRoutePorts also runs the commands of each finding, unless they need a front end such as ufw.
func TestClosedRoutePorts(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	needs.Programs(t, "iptables-nft", "iptables-legacy")
	l.apply()
	n := l.nodes[0]
	l.serveOn(n.netns, "proxy", 443)
	for name, tt := range inputCases() {
		t.Run(name, func(t *testing.T) {
			defer l.in(n.netns, "sh", "-ec", resetInput)
			l.in(n.netns, "sh", "-ec", tt.rules)
			f := l.closedRoutePorts(t, false, true)
			if (f == nil) != (tt.closed == "") || f != nil && !strings.Contains(f.Text, "connections to "+tt.closed+" are") {
				t.Fatalf("got %v, want the closed ports %q", f, tt.closed)
			}
			if f == nil || strings.Contains(f.Text, "ufw") || strings.Contains(f.Text, "firewalld") {
				return
			}
			l.in(n.netns, "sh", "-ec", strings.Join(f.Commands, "\n"))
			if left := l.closedRoutePorts(t, true, true); left != nil {
				t.Errorf("after %q: %v", f.Commands, left)
			}
			for _, addr := range []string{"10.77.0.101:443", "[fd77::101]:443"} {
				if got := l.get(l.client, "tcp", addr); !strings.HasPrefix(got, "proxy") {
					t.Errorf("%s after %q: %s", addr, f.Commands, got)
				}
			}
		})
	}
}

func TestOnlyThePortsOfRoutesAreReported(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	l.apply()
	nft := func(command string) { l.in(l.nodes[0].netns, "nft", command) }
	nft("table inet host { set open { type inet_service; }; chain c { type filter hook input priority 0; policy drop; tcp dport @open accept; }; }")
	for _, tt := range []struct {
		open                     string
		plain, secure, isFinding bool
	}{
		{"22", false, false, false},
		{"22", true, false, true},
		{"80", true, false, false},
		{"80", true, true, true},
		{"443", true, true, true},
		{"443", false, true, false},
		{"22", false, true, true},
	} {
		nft("flush set inet host open; add element inet host open { " + tt.open + " }")
		if f := l.closedRoutePorts(t, tt.plain, tt.secure); (f != nil) != tt.isFinding {
			t.Errorf("%+v: got %v", tt, f)
		}
	}
}

// TestRejectTargetGetsCommands covers the commands for the cluster ports, which a failed join prints.
func TestRejectTargetGetsCommands(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	needs.Programs(t, "iptables-nft", "iptables-legacy")
	netns := l.nodes[0].netns
	for _, backend := range []string{"iptables-nft", "iptables-legacy"} {
		l.in(netns, "sh", "-ec", "ipt="+backend+";"+oracleInput+"$ipt -A INPUT -p tcp --dport 80 -j ACCEPT")
		var commands []string
		_ = namespace.In(netns, func() error { commands = OpenPort(l.addr4(1), "udp", 4789); return nil })
		if len(commands) != 1 || !strings.HasPrefix(commands[0], backend+" -I INPUT -s 10.77.0.1/32 -p udp --dport 4789") {
			t.Errorf("%s: got %q", backend, commands)
		}
		l.in(netns, "sh", "-ec", resetInput)
	}
}

// TestRoutePortsBehindUFW runs ufw itself, with a copy of its configuration.
func TestRoutePortsBehindUFW(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	needs.Programs(t, "/usr/sbin/ufw")
	l.apply()
	dir := t.TempDir()
	l.run("cp", "-a", "/etc/ufw/.", dir)
	ufw := func(script string) {
		l.in(l.nodes[0].netns, "unshare", "--mount", "sh", "-ec", "mount --bind $0 /etc/ufw; PATH=$PATH:/usr/sbin; "+script, dir)
	}
	ufw("ufw limit 22/tcp; ufw route allow from any; ufw --force enable")
	f := l.closedRoutePorts(t, false, true)
	if f == nil || len(f.Commands) != 2 {
		t.Fatalf("got %+v, want commands for both ports", f)
	}
	ufw("ufw allow proto tcp from 192.0.2.0/24 to any port 443")
	if got := l.closedRoutePorts(t, false, true); got != nil {
		t.Errorf("behind a CDN: %v", got)
	}
	ufw(strings.Join(f.Commands, "\n"))
	if got := l.closedRoutePorts(t, true, true); got != nil {
		t.Errorf("after %q: %v", f.Commands, got)
	}
}
