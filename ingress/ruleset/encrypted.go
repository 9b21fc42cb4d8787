package ruleset

import (
	"net/netip"

	"github.com/google/nftables/expr"
)

// PutEncrypted marks the prefix as encrypted. A packet from this prefix is treated as spoofed if it arrives on the
// unencrypted overlay. Prefixes must not overlap.
func (t *Table) PutEncrypted(p netip.Prefix) { t.putRange(Encrypted, p) }

// dropPlainText drops unencrypted packets with a source address in an encrypted network, even if they
// appear to belong to a tracked connection.
func dropPlainText(f family, n Names) Rule {
	return rule(f.nft, "drop plaintext from encrypted network", iif(n.Overlay), []expr.Any{f.addr(false, 0), in(Encrypted, false)},
		counter(), verdict(expr.VerdictDrop))
}

// framesOf matches VXLAN frames of a network.
func framesOf(n Names, vni uint32) []expr.Any {
	return append(toPort(n.VXLANPort),
		&expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseTransportHeader, Offset: 12, Len: 3},
		match(expr.CmpOpEq, []byte{byte(vni >> 16), byte(vni >> 8), byte(vni)}))
}

// encryptedEgress drops frames of encrypted networks that would leave in plain text. Without the WireGuard device,
// these frames would be routed to the external network.
func encryptedEgress(f family, n Names) Rule {
	return rule(f.nft, "drop encrypted VNI egress outside WireGuard", framesOf(n, n.EncryptedVNI), oifNot(n.Wireguard),
		counter(), verdict(expr.VerdictDrop))
}

// encryptedIngress drops frames that should be encrypted but arrived in plain text.
func encryptedIngress(f family, n Names) Rule {
	return rule(f.nft, "drop encrypted VNI ingress outside WireGuard", framesOf(n, n.EncryptedVNI), iifNot(n.Wireguard),
		counter(), verdict(expr.VerdictDrop))
}

// allowOnlyFrames restricts WireGuard to VXLAN frames between the nodes themselves.
func allowOnlyFrames(f family, n Names) []Rule {
	const purpose = "drop forwarding over WireGuard"
	return []Rule{
		rule(f.nft, purpose, iif(n.Wireguard), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, purpose, oif(n.Wireguard), counter(), verdict(expr.VerdictDrop)),
	}
}

// dropMarkedPlainText drops a packet of an encrypted network if its mark has selected the unencrypted overlay. That
// happens to a relayed connection once its relay is no longer a manager.
func dropMarkedPlainText(f family, n Names) Rule {
	return rule(f.nft, "drop encrypted network on plain overlay", loadMark(), n.isOurs(), oif(n.Overlay),
		[]expr.Any{f.addr(true, 0), in(Encrypted, false)}, counter(), verdict(expr.VerdictDrop))
}
