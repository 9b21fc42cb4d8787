package ruleset

import (
	"net"
	"net/netip"
	"testing"
)

// TestEncryption checks that traffic of an encrypted network is never sent or accepted in plain
// text, and that WireGuard carries no other traffic.
func TestEncryption(t *testing.T) {
	tests := map[string]struct {
		chain string
		p     packet
		want  string
	}{
		"frame via WireGuard":                         {"input", packet{in: "wg0", mac: "02:00:00:00:00:02", from: "240.109.0.2:5000", to: "240.109.0.1:4789", proto: udp, vni: names.EncryptedVNI}, ""},
		"frame via WireGuard with another node's MAC": {"input", packet{in: "wg0", mac: "02:00:00:00:00:07", from: "240.109.0.2:5000", to: "240.109.0.1:4789", proto: udp, vni: names.EncryptedVNI}, "drop"},
		"plain-text frame from a peer":                {"input", packet{in: "eth0", from: "192.0.2.2:5000", to: "192.0.2.1:4789", proto: udp, vni: names.EncryptedVNI}, "drop"},
		"plain-text frame from a WireGuard address":   {"input", packet{in: "eth0", from: "240.109.0.2:5000", to: "240.109.0.1:4789", proto: udp, vni: names.EncryptedVNI}, "drop"},
		"frame leaving via WireGuard":                 {"untracked", packet{out: "wg0", from: "240.109.0.1:5000", to: "240.109.0.2:4789", proto: udp, vni: names.EncryptedVNI}, "untracked"},
		"frame that would leave in plain text":        {"untracked", packet{out: "eth0", from: "240.109.0.1:5000", to: "240.109.0.2:4789", proto: udp, vni: names.EncryptedVNI}, "drop"},
		"outgoing frame of an unencrypted network":    {"untracked", packet{out: "eth0", from: "192.0.2.1:5000", to: "192.0.2.2:4789", proto: udp, vni: names.VNI}, "untracked"},
		"task via the unencrypted overlay":            {"guard", packet{in: "mu0", from: "10.98.0.9", to: "10.98.0.1", proto: tcp}, "drop"},
		"task via the encrypted overlay":              {"guard", packet{in: "mu1", from: "10.98.0.9", to: "10.98.0.1", proto: tcp}, ""},
		"task in an unencrypted network":              {"guard", packet{in: "mu0", mac: "02:00:00:00:00:02", from: "10.99.0.9", to: "10.99.0.1", proto: tcp}, ""},
		"local task":                                  {"guard", packet{in: "mt12", from: "10.98.0.1", to: "10.98.0.9", proto: tcp}, ""},
		"from a task into WireGuard":                  {"forward", packet{in: "mt12", out: "wg0", from: "10.99.0.1", to: "240.109.0.2:22", proto: tcp, state: ctNew}, "drop"},
		"from outside into WireGuard":                 {"forward", packet{in: "eth0", out: "wg0", from: "192.0.2.9:5000", to: "240.109.0.2:22", proto: tcp, state: ctNew}, "drop"},
		"out of WireGuard, to a published task":       {"forward", packet{in: "wg0", out: "mt12", from: "240.109.0.2:5000", to: "10.88.0.1:8080", proto: tcp, state: ctNew, status: ctDNAT}, "drop"},
	}
	for name, tt := range tests {
		for _, fam := range families {
			p, table := tt.p, node()[fam]
			p.from, p.to = inFamily(fam, p.from), inFamily(fam, p.to)
			table.PutPeer(net.HardwareAddr{2, 0, 0, 0, 0, 2}, netip.MustParseAddrPort(inFamily(fam, "240.109.0.2")).Addr())
			if got, _ := newEvaluator(t, table).send(tt.chain, p); got != tt.want {
				t.Errorf("%s, from %s to %s: %q, want %q", name, p.from, p.to, got, tt.want)
			}
		}
	}
}
