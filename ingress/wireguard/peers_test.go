package wireguard

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

func peer(endpoint, addr string) Peer {
	return Peer{Endpoint: netip.MustParseAddrPort(endpoint), Addr: netip.MustParseAddr(addr)}
}

// devicePeer returns a peer as a device reports it.
func devicePeer(key Key, endpoint, allowed string) wgtypes.Peer {
	_, only, _ := net.ParseCIDR(allowed)
	return wgtypes.Peer{PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(netip.MustParseAddrPort(endpoint)), AllowedIPs: []net.IPNet{*only}, PersistentKeepaliveInterval: keepalive}
}

// TestPeersAreListedOncePerStep covers a peer that is updated, removed and added again in one pass.
func TestPeersAreListedOncePerStep(t *testing.T) {
	key, port := Key{1}, 7947
	update, removal := wgtypes.PeerConfig{PublicKey: key, UpdateOnly: true}, wgtypes.PeerConfig{PublicKey: key, Remove: true}
	addition := peer("192.0.2.1:7947", "240.109.0.1").config(key)
	got := removalsFirst(wgtypes.Config{ListenPort: &port, Peers: []wgtypes.PeerConfig{update, removal, addition}})
	want := []wgtypes.Config{{Peers: []wgtypes.PeerConfig{removal}}, {ListenPort: &port, Peers: []wgtypes.PeerConfig{addition}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
	if got := removalsFirst(wgtypes.Config{}); len(got) > 0 {
		t.Errorf("steps without a change: %v", got)
	}
}

func TestChanges(t *testing.T) {
	a, b := Key{1}, Key{2}
	one, two := peer("192.0.2.1:7947", "240.109.0.1"), peer("192.0.2.2:7947", "240.109.0.2")
	moved := peer("192.0.2.9:7947", "240.109.0.1")
	every := keepalive
	full := func(key Key, p Peer) wgtypes.PeerConfig {
		return wgtypes.PeerConfig{
			PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(p.Endpoint), PersistentKeepaliveInterval: &every,
			ReplaceAllowedIPs: true, AllowedIPs: []net.IPNet{{IP: p.Addr.AsSlice(), Mask: net.CIDRMask(32, 32)}},
		}
	}
	noEndpoint, noKeepalive := devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32"), devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32")
	noEndpoint.Endpoint, noKeepalive.PersistentKeepaliveInterval = nil, 0
	tests := map[string]struct {
		have             []wgtypes.Peer
		want, configured map[Key]Peer
		changes          []wgtypes.PeerConfig
	}{
		"a new device":                   {nil, map[Key]Peer{a: one, b: two}, nil, []wgtypes.PeerConfig{full(a, one), full(b, two)}},
		"unchanged":                      {[]wgtypes.Peer{devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32")}, map[Key]Peer{a: one}, map[Key]Peer{a: one}, nil},
		"peer sent from another address": {[]wgtypes.Peer{devicePeer(a, "198.51.100.1:9", "240.109.0.1/32")}, map[Key]Peer{a: one}, map[Key]Peer{a: one}, nil},
		"no endpoint":                    {[]wgtypes.Peer{noEndpoint}, map[Key]Peer{a: one}, map[Key]Peer{a: one}, []wgtypes.PeerConfig{full(a, one)}},
		"no keepalive":                   {[]wgtypes.Peer{noKeepalive}, map[Key]Peer{a: one}, map[Key]Peer{a: one}, []wgtypes.PeerConfig{full(a, one)}},
		"a node that left":               {[]wgtypes.Peer{devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32")}, nil, map[Key]Peer{a: one}, []wgtypes.PeerConfig{{PublicKey: a, Remove: true}}},
		"a node that moved": {
			[]wgtypes.Peer{devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32")},
			map[Key]Peer{a: moved},
			map[Key]Peer{a: one},
			[]wgtypes.PeerConfig{{PublicKey: a, UpdateOnly: true, Endpoint: net.UDPAddrFromAddrPort(moved.Endpoint)}},
		},
		"daemon restart keeps the peers": {
			[]wgtypes.Peer{devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32")},
			map[Key]Peer{a: one},
			nil,
			[]wgtypes.PeerConfig{{PublicKey: a, UpdateOnly: true, Endpoint: net.UDPAddrFromAddrPort(one.Endpoint)}},
		},
		"daemon restart keeps the endpoint of a peer behind NAT": {
			[]wgtypes.Peer{devicePeer(a, "198.51.100.1:9", "240.109.0.1/32")}, map[Key]Peer{a: {Endpoint: one.Endpoint, Addr: one.Addr, Inbound: true}}, nil, nil,
		},
		"a node with a new key": {
			[]wgtypes.Peer{devicePeer(a, "192.0.2.1:7947", "240.109.0.1/32")},
			map[Key]Peer{b: one},
			map[Key]Peer{a: one},
			[]wgtypes.PeerConfig{{PublicKey: a, Remove: true}, full(b, one)},
		},
		"allowed IPs too wide": {
			[]wgtypes.Peer{devicePeer(a, "192.0.2.1:7947", "0.0.0.0/0")}, map[Key]Peer{a: one}, map[Key]Peer{a: one}, []wgtypes.PeerConfig{full(a, one)},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := changes(tt.have, tt.want, tt.configured)
			slices.SortFunc(got, func(a, b wgtypes.PeerConfig) int { return bytes.Compare(a.PublicKey[:], b.PublicKey[:]) })
			if d := cmp.Diff(tt.changes, got); d != "" {
				t.Errorf("changes (-want +got):\n%s", d)
			}
		})
	}
}

// TestLoadKey checks that the key persists as long as its file exists, and that only the owner can read the file.
func TestLoadKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wireguard", "key")
	first, err := LoadKey(path)
	if err != nil {
		t.Fatal(err)
	}
	again, err := LoadKey(path)
	if err != nil || again != first || first == (Key{}) {
		t.Errorf("the second LoadKey returned a different or empty key, %v", err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key's file: %v, %v", info, err)
	}
	if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if next, err := LoadKey(path); err != nil || next == first || next == (Key{}) {
		t.Errorf("a damaged key was not replaced: %v", err)
	}
}

func TestUnresponsivePeers(t *testing.T) {
	now := time.Now()
	tests := map[string]struct {
		known, shook time.Duration // time since the peer was added, and since its last handshake
		silent       bool
	}{
		"answers":           {time.Hour, 2 * time.Minute, false},
		"stopped answering": {time.Hour, 4 * time.Minute, true},
		"is new":            {time.Second, time.Hour, false},
		"never answered":    {time.Minute, 1e6 * time.Hour, true},
		"is not wanted":     {0, time.Hour, false},
		"has just answered": {time.Minute, 0, false},
	}
	for name, tt := range tests {
		attempts := make(map[Key]handshakeState)
		if tt.known > 0 {
			attempts[Key{1}] = handshakeState{since: now.Add(-tt.known)}
		}
		got := silent([]wgtypes.Peer{{PublicKey: Key{1}, LastHandshakeTime: now.Add(-tt.shook)}}, attempts, now)
		if (len(got) > 0) != tt.silent {
			t.Errorf("peer that %s: silent = %v", name, got)
		}
	}
}
