package ingress

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/ingress/wireguard/wireguardtest"
)

func TestMain(m *testing.M) { wireguardtest.Main(m) }

// encrypt starts a WireGuard process for each node and adds the encrypted network "safe" to the
// lab. If all is set, every network is encrypted.
func (l *lab) encrypt(all bool) (processes []*wireguardtest.Process) {
	l.t.Helper()
	l.networks = append(l.networks, Network{
		ID: "safe", Encrypted: true, Subnets: []netip.Prefix{netip.MustParsePrefix("10.5.0.0/24"), netip.MustParsePrefix("fd05::/64")},
	})
	for i := range l.networks {
		l.networks[i].Encrypted = l.networks[i].Encrypted || all
	}
	for _, n := range l.nodes {
		key, err := wireguard.LoadKey(filepath.Join(l.t.TempDir(), "key"))
		if err != nil {
			l.t.Fatal(err)
		}
		p, cfg := wireguardtest.New(l.t, n.netns), n.plane.cfg
		cfg.Encryption = wireguard.Config{Key: key, Name: p.Name(), Serve: p.Serve}
		n.Key, n.plane, processes = key.PublicKey(), New(cfg), append(processes, p)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { n.plane.encryption.Run(ctx) })
		l.t.Cleanup(func() { cancel(); running.Wait() })
	}
	return processes
}

// tap captures all traffic on the device e0 of a network namespace.
type tap struct {
	t  testing.TB
	fd int
}

func (l *lab) tap(netns string) tap {
	l.t.Helper()
	tapped := tap{t: l.t}
	const all = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8 // in network order
	err := namespace.In(netns, func() (err error) {
		dev, err := net.InterfaceByName("e0")
		if err != nil {
			return err
		}
		if tapped.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, all); err != nil {
			return err
		}
		return errors.Join(unix.SetsockoptInt(tapped.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20),
			unix.Bind(tapped.fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: dev.Index}))
	})
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = unix.Close(tapped.fd) })
	return tapped
}

// seen returns the traffic captured since the last call.
func (t tap) seen() (all []byte) {
	buf := make([]byte, 1<<16)
	for {
		n, _, err := unix.Recvfrom(t.fd, buf, 0)
		if errors.Is(err, unix.EAGAIN) {
			return all
		}
		if err != nil {
			t.t.Fatalf("capture packets: %v", err)
		}
		all = append(all, buf[:n]...)
	}
}

// TestEncryptedNetwork checks that task traffic in an encrypted network is unreadable between
// nodes, and is dropped if it cannot be encrypted. Traffic in other networks is readable.
func TestEncryptedNetwork(t *testing.T) {
	l := newLab(t, 2, false)
	processes := l.encrypt(false)
	l.apply()
	a, b := l.task(0, "a", "front", "safe"), l.task(1, "telltale", "front", "safe")
	l.apply()
	wire := l.tap(l.nodes[0].netns)
	for _, network := range []string{"front", "safe"} {
		for _, to := range in(b, network) {
			wire.seen()
			c, err := l.dial(l.netnsOf(a), "tcp", netip.AddrPortFrom(to, 80).String())
			if err != nil {
				t.Fatal(err)
			}
			if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "telltale saw ") {
				t.Errorf("by %s: %q, %v", to, got, err)
			}
			if plain := bytes.Contains(wire.seen(), []byte("telltale")); plain != (network == "front") {
				t.Errorf("payload sent to %s is visible on the wire: %t", to, plain)
			}
		}
	}
	for _, to := range in(b, "safe") { // full-size segments must fit the encrypted tunnel
		c, err := l.dial(l.netnsOf(a), "tcp", netip.AddrPortFrom(to, 80).String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write(make([]byte, 8000)); err != nil {
			t.Fatal(err)
		}
		if got, err := l.request(c); err != nil {
			t.Errorf("via %s after 8,000 bytes: %q, %v", to, got, err)
		}
	}
	for i := range l.nodes {
		if lines := l.diff(i); len(lines) > 0 {
			t.Errorf("kernel state of node %d drifted: %q", i+1, lines)
		}
	}

	for _, tt := range []struct {
		network, netns string
		vni            int
		heard          bool
	}{
		{"front", l.nodes[0].netns, DefaultVNI, true},
		{"safe", l.nodes[0].netns, DefaultVNI, false},
		{"safe", l.client, DefaultVNI + 1, false}, // sent from the client, because a node would drop it
	} {
		from, to := netip.AddrPortFrom(in(a, tt.network)[0], 4000), netip.AddrPortFrom(in(b, tt.network)[0], 80)
		l.timeout = 3 * time.Second
		c, err := l.dialBy(&net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(from)}, l.netnsOf(a), "udp", to.String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.request(c); err != nil {
			t.Fatal(err)
		}
		l.forge(tt.netns, tt.vni, from, to)
		_ = c.SetReadDeadline(time.Now().Add(time.Second / 2))
		if _, err := c.Read(make([]byte, 64)); (err == nil) != tt.heard {
			t.Errorf("plaintext frame of network %s with VNI %d: error %v, want a response: %t", tt.network, tt.vni, err, tt.heard)
		}
		c.Close()
	}

	// Without the WireGuard device, encrypted frames would take this route in plain text.
	l.ip(l.nodes[0].netns, "route add default via %s", l.addr4(1))
	processes[0].Serve(false)
	wire.seen()
	l.timeout = time.Second
	if got := l.get(l.netnsOf(a), "udp", netip.AddrPortFrom(in(b, "safe")[0], 80).String()); got != "timeout" {
		t.Errorf("without WireGuard: %q", got)
	}
	inner := in(b, "safe")[0].As4()
	if bytes.Contains(wire.seen(), inner[:]) {
		t.Error("without WireGuard frames leave in plain text")
	}
}

// forge sends a frame to the second node, in plain text, as if a task of the first node had sent a datagram.
func (l *lab) forge(netns string, vni int, from, to netip.AddrPort) {
	l.t.Helper()
	c, err := l.dial(netns, "udp", netip.AddrPortFrom(l.addr4(102), DefaultPort).String())
	if err == nil {
		_, err = c.Write(forgedFrame(vni, from, to))
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// forgedFrame returns a VXLAN frame from the first node to the second. The frame contains a datagram.
func forgedFrame(vni int, from, to netip.AddrPort) []byte {
	src, dst := from.Addr().As4(), to.Addr().As4()
	ip := []byte{0x45, 0, 0, 29, 0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}
	ip = append(append(ip, src[:]...), dst[:]...)
	sum := uint32(0)
	for i := 0; i < len(ip); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(ip[i:]))
	}
	binary.BigEndian.PutUint16(ip[10:], ^uint16(sum+sum>>16))
	udp := binary.BigEndian.AppendUint16(nil, from.Port())
	udp = append(binary.BigEndian.AppendUint16(udp, to.Port()), 0, 9, 0, 0, '?')
	frame := binary.BigEndian.AppendUint32([]byte{8, 0, 0, 0}, uint32(vni)<<8)
	frame = append(append(append(frame, reserved.NodeMAC(2).HardwareAddr()...), reserved.NodeMAC(1).HardwareAddr()...), 8, 0)
	return append(append(frame, ip...), udp...)
}

// TestEncryptedMesh checks the routing mesh with everything encrypted. A client reaches a task on
// another node, the task sees the client's address, and the traffic is unreadable between nodes.
func TestEncryptedMesh(t *testing.T) {
	for name, v6 := range map[string]bool{"IPv4 underlay": false, "IPv6 underlay": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, 2, v6)
			l.encrypt(true)
			l.apply()
			a := l.task(1, "telltale")
			l.publish(8001, a)
			l.apply()
			between := l.tap(l.nodes[1].netns)
			for i, node := range []netip.Addr{l.addr4(101), l.addr6(101)} {
				client := []netip.Addr{l.addr4(1), l.addr6(1)}[i]
				for _, network := range []string{"tcp", "udp"} {
					if got, want := l.get(l.client, network, netip.AddrPortFrom(node, 8001).String()), "telltale saw "+client.String(); got != want {
						t.Errorf("by %s over %s: %q, want %q", node, network, got, want)
					}
				}
			}
			if bytes.Contains(between.seen(), []byte("telltale")) {
				t.Error("the responses are visible on the wire between the nodes")
			}
		})
	}
}

// BenchmarkEncrypted runs iperf3 between nodes over plain WireGuard, and between tasks in an
// encrypted network. It also reports the peak memory of the receiver's process.
func BenchmarkEncrypted(b *testing.B) {
	l := newLab(b, 2, false)
	processes := l.encrypt(false)
	l.apply()
	from, to := l.task(0, "from", "front", "safe"), l.task(1, "to", "front", "safe")
	l.apply()
	compareStreams(b, l,
		stream{"wireguard", l.nodes[0].netns, l.nodes[1].netns, reserved.Wireguard4(2)},
		stream{"encrypted", l.netnsOf(from), l.netnsOf(to), in(to, "safe")[0]})
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", processes[1].PID()))
	if err != nil {
		b.Fatal(err)
	}
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	if _, err := fmt.Sscan(peak, &kib); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(kib/1024, "peak-MiB")
}
