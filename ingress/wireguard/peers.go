package wireguard

import (
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// Want is the desired state of the device. It must not be modified after it is passed to Set.
type Want struct {
	// Addr is the node's tunnel address, with the prefix that contains the tunnel addresses of all
	// nodes. IPv4 only.
	Addr netip.Prefix
	// MTU in bytes.
	MTU int
	// Port is the UDP port on which nodes receive encrypted packets.
	Port uint16
	// Peers are the other nodes by their public keys.
	Peers map[Key]Peer
}

// Peer is another node.
type Peer struct {
	// Endpoint is where encrypted packets for the peer are sent.
	Endpoint netip.AddrPort
	// Addr is the peer's tunnel address, its only allowed source address.
	Addr netip.Addr
	// Inbound is set if only the peer can open the tunnel. The endpoint that the device learns is then never replaced.
	Inbound bool
	// Outbound is set if only this node can open the tunnel.
	Outbound bool
}

// keepalive is the interval between keepalives to an otherwise idle peer. Keepalives keep firewalls on the path open.
// The first keepalive is sent immediately, so a restarted node negotiates new keys with all peers. The peers would
// otherwise take 15 s to detect that the node has lost the old keys.
const keepalive = 25 * time.Second

// outboundKeepalive replaces keepalive for an Outbound peer. If this node's router gets a new address, the peer cannot
// reach this node until the next packet.
const outboundKeepalive = 5 * time.Second

func (p Peer) keepalive() time.Duration {
	if p.Outbound {
		return outboundKeepalive
	}
	return keepalive
}

// changes returns the updates that turn a device's current peers into the desired peers. Unchanged peers lose no
// packets. The "configured" argument holds the peers as they were last configured. That argument is needed because the
// device may report a different endpoint: WireGuard replaces a peer's endpoint with the source address of the peer's
// latest packet.
func changes(have []wgtypes.Peer, want, configured map[Key]Peer) (list []wgtypes.PeerConfig) {
	present := make(map[Key]bool, len(have))
	for _, p := range have {
		present[p.PublicKey] = true
		w, ok := want[p.PublicKey]
		switch {
		case !ok:
			list = append(list, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		case !isOnly(p.AllowedIPs, w.Addr) || p.Endpoint == nil || p.PersistentKeepaliveInterval != w.keepalive():
			list = append(list, w.config(p.PublicKey))
		case configured[p.PublicKey] != w && !w.Inbound:
			list = append(list, wgtypes.PeerConfig{PublicKey: p.PublicKey, UpdateOnly: true, Endpoint: net.UDPAddrFromAddrPort(w.Endpoint)})
		}
	}
	for key, w := range want {
		if !present[key] {
			list = append(list, w.config(key))
		}
	}
	return list
}

// removalsFirst splits a configuration into steps. Each step lists a peer at most once, with the peer's last update.
// This works around a problem in wgctrl. If there are more than 32 updates, wgctrl splits them into batches, and then
// sends a peer's endpoint and keepalive only with the first update of that peer.
func removalsFirst(cfg wgtypes.Config) (steps []wgtypes.Config) {
	var removals wgtypes.Config
	updates := make(map[Key]wgtypes.PeerConfig)
	for _, p := range cfg.Peers {
		if p.Remove {
			removals.Peers = append(removals.Peers, p)
		} else {
			updates[p.PublicKey] = p
		}
	}
	cfg.Peers = slices.Collect(maps.Values(updates))
	return slices.DeleteFunc([]wgtypes.Config{removals, cfg}, func(c wgtypes.Config) bool { return reflect.ValueOf(c).IsZero() })
}

func (p Peer) config(key Key) wgtypes.PeerConfig {
	every := p.keepalive()
	return wgtypes.PeerConfig{
		PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(p.Endpoint), PersistentKeepaliveInterval: &every,
		ReplaceAllowedIPs: true, AllowedIPs: []net.IPNet{host(p.Addr)},
	}
}

func isOnly(allowed []net.IPNet, a netip.Addr) bool {
	one := host(a)
	return len(allowed) == 1 && allowed[0].String() == one.String()
}

func host(a netip.Addr) net.IPNet {
	return net.IPNet{IP: slices.Clone(a.AsSlice()), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

const (
	// maxHandshakeAge is the maximum age of the last handshake with a responsive peer. Peers rekey every two minutes,
	// even when idle, because they exchange keepalives.
	maxHandshakeAge = 3 * time.Minute
	// firstHandshakeTimeout is the timeout for the first handshake with a new peer. That handshake is attempted every
	// 5 s.
	firstHandshakeTimeout = 20 * time.Second
)

// silent returns the unresponsive peers.
func silent(have []wgtypes.Peer, attempts map[Key]handshakeState, now time.Time) (keys []Key) {
	for _, p := range have {
		m, ok := attempts[p.PublicKey]
		if ok && now.Sub(m.since) > firstHandshakeTimeout && now.Sub(p.LastHandshakeTime) > maxHandshakeAge {
			keys = append(keys, p.PublicKey)
		}
	}
	return keys
}
