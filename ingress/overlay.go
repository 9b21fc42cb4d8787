package ingress

import (
	"context"
	"fmt"
	"slices"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/wireguard"
)

// Unencrypted returns an error if networks require encryption and this node cannot provide it.
// Other nodes then cannot reach those networks' local tasks. If all traffic is encrypted, the data
// plane's Trouble reports this instead.
func Unencrypted(p *Plane) error {
	if w := p.want.Load(); w == nil || desired.AllEncrypted(w.Networks) {
		return nil
	}
	return p.encryption.Trouble()
}

// encrypted reports the nodes that encrypted traffic does not reach.
func (p prober) encrypted(context.Context) (findings []Finding, err error) {
	if !slices.ContainsFunc(p.want.Networks, func(n Network) bool { return n.Encrypted }) {
		return nil, nil
	}
	silent := p.silentPeers()
	for _, n := range p.want.Nodes {
		switch {
		case n.Key == (wireguard.Key{}):
			findings = append(findings, Finding{NodeID: n.ID, Text: fmt.Sprintf("node %s has no key of WireGuard: nothing is sent to it in encrypted networks", at(n))})
		case slices.Contains(silent, n.Key):
			text := fmt.Sprintf("node %s does not answer by WireGuard: UDP port %d is closed on the way between %s and it, or it cannot encrypt, as \"muster node ls\" says then",
				at(n), p.want.EncryptedPort, p.want.Self.Underlay.Unmap())
			findings = append(findings, silentTunnel(n, p.want.EncryptedPort, text))
		}
	}
	return findings, nil
}
