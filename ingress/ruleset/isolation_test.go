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
		"same network":                      {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.7", to: "10.99.0.1", proto: tcp, state: ctNew}, "accept"},
		"same network, remote task":         {"forward", packet{in: "mt12", out: "mu0", from: "10.99.0.7", to: "10.99.0.9", proto: icmp, state: ctNew}, "accept"},
		"different networks":                {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.99.0.1", proto: tcp, state: ctNew}, prohibited},
		"different networks, remote task":   {"forward", packet{in: "mt12", out: "mu0", from: "10.99.0.7", to: "10.88.0.9", proto: udp, state: ctNew}, prohibited},
		"between ingress addresses":         {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.88.0.1", proto: tcp, state: ctNew}, prohibited},
		"to another node's tunnel address":  {"forward", packet{in: "mt12", out: "mu0", from: "10.88.0.2", to: "169.254.128.2", proto: tcp, state: ctNew}, prohibited},
		"to another node's host address":    {"forward", packet{in: "mt12", out: "mu0", from: "10.88.0.2", to: "192.0.2.7:22", proto: tcp, state: ctNew}, "accept"},
		"via a published port":              {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.88.0.1", proto: tcp, state: ctNew, status: ctDNAT}, "accept"},
		"via a published port, remote task": {"forward", packet{in: "mt12", out: "mu0", from: "10.88.0.2", to: "10.88.0.9", proto: tcp, state: ctNew, status: ctDNAT}, "accept"},
		"reply":                             {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.1", to: "10.88.0.2", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"to the node itself":                {"input", packet{in: "mt12", from: "10.99.0.7", to: "192.0.2.1", proto: tcp, state: ctNew}, prohibited},
		"ping to the gateway":               {"input", packet{in: "mt12", from: "10.99.0.7", to: "169.254.1.1", proto: icmp, state: ctNew}, prohibited},
		"reply to the node itself":          {"input", packet{in: "mt12", from: "10.99.0.7", to: "192.0.2.1", proto: tcp, state: ctEstablished, reply: true}, ""},
		"related ICMP error to the node":    {"input", packet{in: "mt12", from: "10.99.0.7", to: "192.0.2.1", proto: icmp, state: ctRelated}, ""},
		"neighbor discovery":                {"input", packet{in: "mt12", from: "10.99.0.7", to: "169.254.1.1", proto: 58, state: ctUntracked}, ""},

		// Task .2 allows .7 on all ports and .9 on one port.
		"allowed client":                {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.7", to: "10.99.0.2", proto: udp, state: ctNew}, "accept"},
		"allowed client, ICMP":          {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.7", to: "10.99.0.2", proto: icmp, state: ctNew}, "accept"},
		"denied client":                 {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.1", to: "10.99.0.2", proto: tcp, flags: 2, state: ctNew}, prohibited},
		"denied client via the VIP":     {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.1", to: "10.99.0.2", proto: udp, state: ctNew, status: ctDNAT}, prohibited},
		"denied client on another node": {"forward", packet{in: "mu0", mac: node7, out: "mt13", from: "10.99.0.9", to: "10.99.0.2:80", proto: tcp, flags: 2, state: ctNew}, prohibited},
		"client allowed on this port":   {"forward", packet{in: "mu0", mac: node7, out: "mt13", from: "10.99.0.9", to: "10.99.0.2:6379", proto: tcp, flags: 2, state: ctNew}, "accept"},
		"allowed port, wrong protocol":  {"forward", packet{in: "mu0", mac: node7, out: "mt13", from: "10.99.0.9", to: "10.99.0.2:6379", proto: udp, state: ctNew}, prohibited},
		"revoked client, mid-stream":    {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.1", to: "10.99.0.2", proto: tcp, flags: 0x10, state: ctNew}, reset},
		"client from another network":   {"forward", packet{in: "mt12", out: "mt13", from: "10.88.0.2", to: "10.99.0.2", proto: tcp, flags: 2, state: ctNew}, prohibited},

		// Tasks without external access.
		"confined task to an external host":         {"forward", packet{in: "mt12", out: "eth0", from: "10.99.0.3", to: "198.51.100.9", proto: tcp, state: ctNew}, prohibited},
		"confined task to its network":              {"forward", packet{in: "mt12", out: "mt13", from: "10.99.0.3", to: "10.99.0.1", proto: tcp, state: ctNew}, "accept"},
		"confined task replies to an external host": {"forward", packet{in: "mt12", out: "eth0", from: "10.99.0.3", to: "198.51.100.9", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"unconfined task to an external host":       {"forward", packet{in: "mt12", out: "eth0", from: "10.99.0.7", to: "198.51.100.9", proto: tcp, state: ctNew}, "accept"},

		// Traffic from other nodes.
		"nested VXLAN frame":                              {"guard", packet{in: "mu0", from: "192.0.2.2", to: "192.0.2.1:4789", proto: udp, local: true}, "drop"},
		"remote task, same network":                       {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "accept"},
		"remote task, different network":                  {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"remote task to a published port":                 {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "accept"},
		"remote task to an unpublished port":              {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:22", proto: tcp, state: ctNew}, "drop"},
		"remote task to a published port, wrong protocol": {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:8080", proto: udp, state: ctNew}, "drop"},
		"external client via another node":                {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "198.51.100.9", to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "accept"},
		"external client into a user network":             {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "198.51.100.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"spoofed by another node":                         {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"spoofed, to a published port":                    {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "10.88.0.9", to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "drop"},
		"spoofed as a local task":                         {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.99.0.1", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"spoofed reply":                                   {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: udp, state: ctEstablished, reply: true}, "drop"},
		"reply from a remote task":                        {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: udp, state: ctEstablished, reply: true}, "accept"},
		"reply to an external client":                     {"forward", packet{in: "mu0", mac: node7, out: "eth0", from: "10.88.0.9", to: "198.51.100.9", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"established connection of an external client":    {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "198.51.100.9", to: "10.88.0.1:8080", proto: tcp, state: ctEstablished}, "accept"},
		"related ICMP error from a node":                  {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "169.254.128.8", to: "10.99.0.7", proto: icmp, state: ctRelated, reply: true}, "accept"},
		"remote task to an external host":                 {"forward", packet{in: "mu0", mac: node7, out: "eth0", from: "10.99.0.9", to: "198.51.100.9", proto: tcp, state: ctNew}, "drop"},
		"reply from a node's host address":                {"forward", packet{in: "mu0", mac: node7, out: "mt12", from: "192.0.2.7", to: "10.88.0.1", proto: tcp, state: ctEstablished, reply: true}, "accept"},
		"spoofed reply from a node's host address":        {"forward", packet{in: "mu0", mac: node8, out: "mt12", from: "192.0.2.7", to: "10.88.0.1", proto: tcp, state: ctEstablished, reply: true}, "drop"},
		"remote task to this node":                        {"input", packet{in: "mu0", mac: node7, from: "10.99.0.9", to: "192.0.2.1:22", proto: tcp, state: ctNew}, prohibited},
		"spoofed remote task to this node":                {"input", packet{in: "mu0", mac: node8, from: "10.99.0.9", to: "192.0.2.1:22", proto: tcp, state: ctNew}, "drop"},
		"another node to this node":                       {"input", packet{in: "mu0", mac: node7, from: "169.254.128.7", to: "169.254.128.1", proto: icmp, state: ctNew}, ""},
		"remote task replies to this node":                {"input", packet{in: "mu0", mac: node7, from: "10.88.0.9", to: "169.254.128.1", proto: tcp, state: ctEstablished, reply: true}, ""},

		// External and unrelated traffic.
		"spoofed as a task, from outside":  {"guard", packet{in: "eth0", from: "10.99.0.9", to: "10.99.0.7", proto: udp, forged: true}, "drop"},
		"from an overlapping LAN":          {"guard", packet{in: "eth0", from: "10.99.0.9", to: "192.0.2.1:22", proto: tcp}, ""},
		"a client, routed asymmetrically":  {"guard", packet{in: "eth0", from: "198.51.100.9", to: "192.0.2.1:22", proto: tcp, forged: true}, ""},
		"from outside with a task address": {"forward", packet{in: "eth0", out: "mt12", from: "10.99.0.9", to: "10.99.0.7", proto: tcp, state: ctNew}, "drop"},
		"unrelated to tasks":               {"forward", packet{in: "docker0", out: "eth0", from: "172.17.0.2", to: "198.51.100.9", proto: tcp, state: ctNew}, ""},
	}
	tables := node()
	for name, tt := range tests {
		for _, fam := range families {
			p, want := tt.p, tt.want
			p.from, p.to = inFamily(fam, p.from), inFamily(fam, p.to)
			if fam == nftables.TableFamilyIPv6 && want == prohibited {
				want = prohibitedIPv6
			}
			if got, _ := newEvaluator(t, tables[fam]).send(tt.chain, p); got != want {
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
