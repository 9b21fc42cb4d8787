package ruleset

import (
	"strings"
	"testing"

	"github.com/google/nftables"
)

// Checks reachability in both families. The addresses below are IPv4; for IPv6, .N maps to ::N.
func TestIsolation(t *testing.T) {
	const (
		node7 = "02:00:00:00:00:07"
		node8 = "02:00:00:00:00:08"
		icmp  = 1

		ctUntracked = 1 << 6
	)
	tests := map[string]struct {
		chain string
		p     packet
		want  string
	}{
		// Tasks of this node.
		"in one network":                   {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.7", to: "10.99.0.1", proto: tcp, state: ctNew}, "accept"},
		"in one network, elsewhere":        {"forward", packet{in: "mt12", out: "mu0", from: "10.99.0.7", to: "10.99.0.9", proto: icmp, state: ctNew}, "accept"},
		"in two networks":                  {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.99.0.1", proto: tcp, state: ctNew}, prohibited},
		"in two networks, elsewhere":       {"forward", packet{in: "mt12", out: "mu0", from: "10.99.0.7", to: "10.88.0.9", proto: udp, state: ctNew}, prohibited},
		"by addresses of published ports":  {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.88.0.1", proto: tcp, state: ctNew}, prohibited},
		"that way, to another node itself": {"forward", packet{in: "mt12", out: "mu0", from: "10.88.0.2", to: "169.254.128.2", proto: tcp, state: ctNew}, prohibited},
		"to another machine itself":        {"forward", packet{in: "mt12", out: "mu0", from: "10.88.0.2", to: "192.0.2.7:22", proto: tcp, state: ctNew}, "accept"},
		"by a published port":              {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.88.0.1", proto: tcp, state: ctNew, status: ctDNAT}, "accept"},
		"by a published port, elsewhere":   {"forward", packet{in: "mt12", out: "mu0", from: "10.88.0.2", to: "10.88.0.9", proto: tcp, state: ctNew, status: ctDNAT}, "accept"},
		"an answer":                        {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.1", to: "10.88.0.2", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"to the node itself":               {"input", packet{in: "mt12", from: "10.99.0.7", to: "192.0.2.1", proto: tcp, state: ctNew}, prohibited},
		"an echo to the gateway":           {"input", packet{in: "mt12", from: "10.99.0.7", to: "169.254.1.1", proto: icmp, state: ctNew}, prohibited},
		"an answer to the node itself":     {"input", packet{in: "mt12", from: "10.99.0.7", to: "192.0.2.1", proto: tcp, state: ctEstablished, reply: true}, ""},
		"an error about one":               {"input", packet{in: "mt12", from: "10.99.0.7", to: "192.0.2.1", proto: icmp, state: ctRelated}, ""},
		"the search for a neighbour":       {"input", packet{in: "mt12", from: "10.99.0.7", to: "169.254.1.1", proto: 58, state: ctUntracked}, ""},

		// Task .2 allows .7 on all ports and .9 on one port.
		"who may":                             {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.7", to: "10.99.0.2", proto: udp, state: ctNew}, "accept"},
		"who may, without a port":             {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.7", to: "10.99.0.2", proto: icmp, state: ctNew}, "accept"},
		"who may not":                         {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.1", to: "10.99.0.2", proto: tcp, flags: 2, state: ctNew}, prohibited},
		"who may not, by its service":         {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.1", to: "10.99.0.2", proto: udp, state: ctNew, status: ctDNAT}, prohibited},
		"who may not, from another node":      {"forward", packet{in: "mu0", mac: node7, out: "mt13", from: "10.99.0.9", to: "10.99.0.2:80", proto: tcp, flags: 2, state: ctNew}, prohibited},
		"who may this port":                   {"forward", packet{in: "mu0", mac: node7, out: "mt13", from: "10.99.0.9", to: "10.99.0.2:6379", proto: tcp, flags: 2, state: ctNew}, "accept"},
		"who may it, in another protocol":     {"forward", packet{in: "mu0", mac: node7, out: "mt13", from: "10.99.0.9", to: "10.99.0.2:6379", proto: udp, state: ctNew}, prohibited},
		"who may not any more":                {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.1", to: "10.99.0.2", proto: tcp, flags: 0x10, state: ctNew}, reset},
		"who may, but is in no network of it": {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.99.0.2", proto: tcp, flags: 2, state: ctNew}, prohibited},

		// Tasks without external access.
		"in there, to the outside":        {"forward", packet{in: "mt12", out: "eth0", from: "10.99.0.3", to: "198.51.100.9", proto: tcp, state: ctNew}, prohibited},
		"in there, to its network":        {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.3", to: "10.99.0.1", proto: tcp, state: ctNew}, "accept"},
		"in there, answering the outside": {"forward", packet{in: "mt12", out: "eth0", from: "10.99.0.3", to: "198.51.100.9", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"of the same network, not in it":  {"forward", packet{in: "mt12", out: "eth0", from: "10.99.0.7", to: "198.51.100.9", proto: tcp, state: ctNew}, "accept"},

		// Traffic from other nodes.
		"a frame within a frame":             {"guard", packet{in: "mu0", from: "192.0.2.2", to: "192.0.2.1:4789", proto: udp, local: true}, "drop"},
		"theirs, in one network":             {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "accept"},
		"theirs, in two networks":            {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"theirs, through a published port":   {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "accept"},
		"theirs, to another port":            {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:22", proto: tcp, state: ctNew}, "drop"},
		"theirs, to it in another protocol":  {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:8080", proto: udp, state: ctNew}, "drop"},
		"a client's, through another node":   {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "198.51.100.9", to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "accept"},
		"a client's, as if in a network":     {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "198.51.100.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"forged by another node":             {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"forged, to a published port":        {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "drop"},
		"forged as a task of this node":      {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.99.0.1", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"forged as an answer":                {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: udp, state: ctEstablished, reply: true}, "drop"},
		"an answer of the task":              {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: udp, state: ctEstablished, reply: true}, "accept"},
		"an answer to a client outside":      {"forward", packet{in: "mu0", mac: node7, out: "eth0", from: "10.88.0.9", to: "198.51.100.9", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"what a client sends on":             {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "198.51.100.9", to: "10.88.0.1:8080", proto: tcp, state: ctEstablished}, "accept"},
		"a node's error about one, too big":  {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "169.254.128.8", to: "10.99.0.7", proto: icmp, state: ctRelated, reply: true}, "accept"},
		"to the outside, through this node":  {"forward", packet{in: "mu0", mac: node7, out: "eth0", from: "10.99.0.9", to: "198.51.100.9", proto: tcp, state: ctNew}, "drop"},
		"an answer of the node itself":       {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "192.0.2.7", to: "10.88.0.1", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"forged as one of its":               {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "192.0.2.7", to: "10.88.0.1", proto: tcp, state: ctEstablished, reply: true}, "drop"},
		"of another node's task, to this":    {"input", packet{in: "mu0", mac: node7, from: "10.99.0.9", to: "192.0.2.1:22", proto: tcp, state: ctNew}, prohibited},
		"forged as one, to this":             {"input", packet{in: "mu0", mac: node8, from: "10.99.0.9", to: "192.0.2.1:22", proto: tcp, state: ctNew}, "drop"},
		"of another node itself, to this":    {"input", packet{in: "mu0", mac: node7, from: "169.254.128.7", to: "169.254.128.1", proto: icmp, state: ctNew}, ""},
		"its answer to a task's node itself": {"input", packet{in: "mu0", mac: node7, from: "10.88.0.9", to: "169.254.128.1", proto: tcp, state: ctEstablished, reply: true}, ""},

		// External and unrelated traffic.
		"spoofed as a task, from outside":  {"guard", packet{in: "eth0", from: "10.99.0.9", to: "10.99.0.7", proto: udp, forged: true}, "drop"},
		"of a LAN that overlaps":           {"guard", packet{in: "eth0", from: "10.99.0.9", to: "192.0.2.1:22", proto: tcp}, ""},
		"a client, routed asymmetrically":  {"guard", packet{in: "eth0", from: "198.51.100.9", to: "192.0.2.1:22", proto: tcp, forged: true}, ""},
		"as if of a network, from outside": {"forward", packet{in: "eth0", out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"of no task at all":                {"forward", packet{in: "docker0", out: "eth0", from: "172.17.0.2", to: "198.51.100.9", proto: tcp, state: ctNew}, ""},
	}
	tables := node()
	for name, tt := range tests {
		for _, fam := range families {
			p, want := tt.p, tt.want
			p.from, p.to = inFamily(fam, p.from), inFamily(fam, p.to)
			if fam == nftables.TableFamilyIPv6 && want == prohibited {
				want = prohibitedIPv6
			}
			if got, _ := newMachine(t, tables[fam]).send(tt.chain, p); got != want {
				t.Errorf("%s, from %s to %s: %q, want %q", name, p.from, p.to, got, want)
			}
		}
	}
}

// inFamily converts a test address to the given family. The port defaults to 4000.
func inFamily(fam nftables.TableFamily, s string) string {
	ip, port, ok := strings.Cut(s, ":")
	if !ok {
		port = "4000"
	}
	if fam == nftables.TableFamilyIPv6 {
		i := strings.LastIndex(ip, ".")
		prefixes := map[string]string{
			"10.88.0": "fd88::", "10.99.0": "fd99::", "192.0.2": "2001:db8::", "198.51.100": "2001:db8:9::",
			"169.254.1": "fe80::", "169.254.128": "fd6d::", "172.17.0": "2001:db8:17::",
			"10.98.0": "fd98::", "240.109.0": "2001:db8:240::",
		}
		ip = "[" + prefixes[ip[:i]] + ip[i+1:] + "]"
	}
	return ip + ":" + port
}
