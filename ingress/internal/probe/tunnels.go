package probe

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/pathmtu"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/wireguard"
)

// tunnels probes each node through the tunnel. The echo requests travel in VXLAN frames, like all traffic between nodes.
func (p Prober) tunnels(ctx context.Context) (findings []Finding, err error) {
	w, mtu := p.Want, p.MTU()
	if mtu == 0 {
		return nil, nil // there is no tunnel yet
	}
	found, err := pathmtu.Survey(ctx, p.Netns, w, w.Nodes, mtu)
	if err != nil {
		return nil, err
	}
	for _, n := range found.Silent {
		if !desired.AllEncrypted(w.Networks) {
			text := fmt.Sprintf("node %s does not respond through the tunnel: UDP port %d is blocked between %s and that node, or is open only for conntrack state NEW (tunnel packets are UNTRACKED), or its data plane does not work",
				describeNode(n), desired.VXLANPort(w, p.Port), w.Self.Underlay.Unmap())
			findings = append(findings, p.tunnelFinding(n, uint16(desired.VXLANPort(w, p.Port)), text))
		} else if p.hasSession(n) { // Prober.encrypted reports the nodes without a session
			findings = append(findings, p.encryptedFinding(n))
		}
	}
	for i, n := range found.Narrow {
		lower := "lower"
		if found.MTUs[i] > 0 {
			lower = fmt.Sprintf("%d at most", found.MTUs[i]+reserved.Overhead(w.Self.Underlay))
		}
		text := fmt.Sprintf("node %s responds through the tunnel, but not to packets of %d bytes: the path MTU is below the %d bytes of this node's device, so the device's MTU must be %s",
			describeNode(n), mtu, mtu+reserved.Overhead(w.Self.Underlay), lower)
		findings = append(findings, Finding{Fault: PathNarrow, Text: text, NodeID: n.ID})
	}
	return findings, nil
}

// encrypted reports the nodes that encrypted traffic does not reach.
func (p Prober) encrypted(ctx context.Context) (findings []Finding, err error) {
	if !slices.ContainsFunc(p.Want.Networks, func(n desired.Network) bool { return n.Encrypted }) {
		return nil, nil
	}
	var connected []desired.Node
	for _, n := range p.Want.Nodes {
		switch {
		case n.Key == (wireguard.Key{}):
			findings = append(findings, Finding{NodeID: n.ID, Text: fmt.Sprintf("node %s has no WireGuard key: no traffic is sent to it on encrypted networks", describeNode(n))})
		case p.hasSession(n):
			connected = append(connected, n)
		default:
			text := fmt.Sprintf("node %s does not respond over WireGuard: UDP port %d is blocked between %s and that node, or it cannot encrypt, which \"muster node ls\" would show",
				describeNode(n), p.Want.EncryptedPort, p.Want.Self.Underlay.Unmap())
			findings = append(findings, p.tunnelFinding(n, p.Want.EncryptedPort, text))
		}
	}
	silent, err := p.silentOnEncryptedOverlay(ctx, connected)
	for _, n := range silent {
		findings = append(findings, p.encryptedFinding(n))
	}
	return findings, err
}

// hasSession reports whether the node has a WireGuard key, and its handshake is not overdue.
func (p Prober) hasSession(n desired.Node) bool {
	return n.Key != (wireguard.Key{}) && !slices.Contains(p.SilentPeers(), n.Key)
}

// silentOnEncryptedOverlay returns the nodes that reply to an echo request on the first overlay, but not on the second
// (encrypted) overlay. A handshake alone does not show that a node accepts the frames inside WireGuard. Both replies
// return over the first overlay. This probe therefore cannot detect that this node itself blocks incoming encrypted
// frames. The probes of the other nodes detect that case.
func (p Prober) silentOnEncryptedOverlay(ctx context.Context, nodes []desired.Node) (silent []desired.Node, err error) {
	err = kernel.In(p.Netns, func(k *kernel.Handle) error {
		overlay, _ := k.Netlink.LinkByName(reserved.EncryptedOverlay)
		// Skip the probe if there is no second overlay. Either all networks are encrypted and use the first overlay, or
		// the drift check reports the missing device.
		if overlay == nil {
			return nil
		}
		var echoes []echo.Request
		for _, n := range nodes {
			plain := echo.Request{To: reserved.Tunnel4(n.Index), From: reserved.Tunnel4(p.Want.Self.Index), Size: pathmtu.SmallEcho}
			encrypted := plain
			encrypted.Device = overlay.Attrs().Index
			echoes = append(echoes, plain, encrypted)
		}
		got, err := echo.Answered(ctx, echoes)
		for i := range len(got) / 2 {
			if got[2*i] && !got[2*i+1] {
				silent = append(silent, nodes[i])
			}
		}
		return err
	})
	return silent, err
}

// tunnelFinding returns the finding that a node does not respond on a UDP port.
func (p Prober) tunnelFinding(n desired.Node, port uint16, text string) Finding {
	return Finding{
		Fault: TunnelSilent, Text: text, NodeID: n.ID, Ports: []string{desired.PortKey{Protocol: unix.IPPROTO_UDP, Port: port}.String()},
		Commands: OpenPort(p.Netns, cidr.Host(n.Underlay.Unmap()), "udp", port),
	}
}

// encryptedFinding returns the finding that a node does not respond to the frames inside WireGuard.
func (p Prober) encryptedFinding(n desired.Node) Finding {
	frames := uint16(desired.VXLANPort(p.Want, p.Port))
	f := p.tunnelFinding(n, p.Want.EncryptedPort, fmt.Sprintf(
		"node %s does not respond through the encrypted tunnel: UDP port %d is blocked between %s and that node, or one of them blocks UDP port %d on the device %s",
		describeNode(n), p.Want.EncryptedPort, p.Want.Self.Underlay.Unmap(), frames, wireguard.Device))
	f.Commands = append(f.Commands, OpenPort(p.Netns, netip.PrefixFrom(reserved.Wireguard4(0), reserved.WireguardBits), "udp", frames)...)
	return f
}
