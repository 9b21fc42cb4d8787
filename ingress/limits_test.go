package ingress

import (
	"encoding/binary"
	"hash/crc32"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/namespace"
)

// limit restricts all published ports to the given address prefix and clients.
func (l *lab) limit(at netip.Prefix, clients ...netip.Prefix) {
	l.ports = slices.Clone(l.ports) // a Want may share the slice
	for i := range l.ports {
		l.ports[i].At, l.ports[i].Allow = at, clients
	}
	l.apply()
}

// TestLimitedPorts calls restricted ports over both families.
func TestLimitedPorts(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a := l.task(1, "a")
	for _, n := range l.nodes {
		l.serveOn(n.netns, n.ID, 8001)
	}
	for i, client := range []netip.Addr{l.addr4(1), l.addr6(1)} {
		first, second := []netip.Addr{l.addr4(101), l.addr6(101)}[i], []netip.Addr{l.addr4(102), l.addr6(102)}[i]
		l.ports = nil
		l.publish(8001, a)
		l.limit(cidr.Host(first), cidr.Host(client))
		for _, network := range []string{"tcp", "udp"} {
			for name, tt := range map[string]struct {
				from string
				to   netip.Addr
				want string
			}{
				"allowed client":                  {l.client, first, "a saw " + client.String()},
				"denied client":                   {l.nodes[1].netns, first, forbidden[i]},
				"a task":                          {l.netnsOf(a), first, forbidden[i]},
				"allowed client via another node": {l.client, second, "n2 saw " + client.String()},
			} {
				if got := l.get(tt.from, network, netip.AddrPortFrom(tt.to, 8001).String()); !strings.Contains(got, tt.want) {
					t.Errorf("%s calls %s by %s: %q, want %q", name, tt.to, network, got, tt.want)
				}
			}
		}
	}
	if got := l.get(l.nodes[0].netns, "tcp", "[fd77::101]:8001"); !strings.Contains(got, forbidden[1]) {
		t.Errorf("from the node itself: %q, want prohibited", got)
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}

	l.limit(netip.MustParsePrefix("127.0.0.1/32"))
	if got := l.get(l.nodes[0].netns, "tcp", "127.0.0.1:8001"); !strings.HasPrefix(got, "a saw ") {
		t.Errorf("port published on 127.0.0.1, from the node: %q", got)
	}
	if got := l.get(l.client, "tcp", "10.77.0.101:8001"); !strings.HasPrefix(got, "n1 saw ") {
		t.Errorf("port published on 127.0.0.1, from outside: %q", got)
	}
	l.limit(netip.MustParsePrefix("0.0.0.0/0"))
	if four, six := l.get(l.client, "tcp", "10.77.0.102:8001"), l.get(l.client, "tcp", "[fd77::102]:8001"); !strings.HasPrefix(four, "a saw ") || !strings.HasPrefix(six, "n2 saw ") {
		t.Errorf("port published on IPv4: %q, and over IPv6 %q", four, six)
	}
}

// TestRevokedClientIsDisconnected removes clients from a port's allow list. They must be disconnected, and all other
// clients must stay connected.
func TestRevokedClientIsDisconnected(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.apply()
	at := "10.77.0.101:8001"
	dial := func(network string) net.Conn {
		t.Helper()
		c, err := l.dial(l.client, network, at)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "a saw ") {
			t.Fatalf("%q, %v", got, err)
		}
		return c
	}
	conns := []net.Conn{dial("tcp"), dial("udp")}
	l.limit(netip.Prefix{}, netip.MustParsePrefix("10.77.0.0/24"), netip.MustParsePrefix("10.77.0.0/28"))
	for _, c := range conns {
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "a saw ") {
			t.Errorf("client that is still allowed, over %s: %q, %v", c.LocalAddr().Network(), got, err)
		}
	}
	l.limit(netip.Prefix{}, netip.MustParsePrefix("192.0.2.0/24"))
	l.timeout = time.Second
	for _, c := range conns {
		if got, err := l.request(c); err == nil {
			t.Errorf("client that is no longer allowed, over %s: %q, want an error", c.LocalAddr().Network(), got)
		}
	}
}

// TestSCTP sends the first message of an association, and its answer.
func TestSCTP(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a := l.task(1, "a")
	l.ports = []Port{{Protocol: unix.IPPROTO_SCTP, Published: 8001, Endpoints: []Endpoint{endpoint(a)}}}
	l.apply()
	err := namespace.In(l.nodes[0].netns, func() error {
		_, err := os.Stat("/proc/sys/net/netfilter/nf_conntrack_sctp_timeout_closed")
		return err
	})
	if err != nil {
		t.Skipf("this kernel does not track SCTP, so it cannot translate its ports: %v", err)
	}
	listen := func(netns string) (c net.PacketConn) {
		t.Helper()
		err := namespace.In(netns, func() (err error) {
			c, err = net.ListenPacket("ip4:132", "0.0.0.0")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(l.timeout)) //nolint:errcheck // cannot fail on an open socket
		return c
	}
	const initiate, acknowledge = 1, 2
	client, task := listen(l.client), listen(l.netnsOf(a))
	if _, err := client.WriteTo(sctp(4000, 8001, 0, initiate), &net.IPAddr{IP: l.addr4(101).AsSlice()}); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 100)
	n, from, err := task.ReadFrom(got)
	if err != nil || from.String() != l.addr4(1).String() || binary.BigEndian.Uint16(got[2:]) != 80 {
		t.Fatalf("the task gets % x from %v, %v, want port 80 from the client", got[:n], from, err)
	}
	if _, err := task.WriteTo(sctp(80, 4000, sctpTag, acknowledge), from); err != nil {
		t.Fatal(err)
	}
	n, from, err = client.ReadFrom(got)
	if err != nil || from.String() != l.addr4(101).String() || binary.BigEndian.Uint16(got) != 8001 {
		t.Errorf("the client gets % x from %v, %v, want port 8001 from the node", got[:n], from, err)
	}
}

// sctpTag is the verification tag that one end requires in the other's packets.
const sctpTag = 7

// sctp returns a packet with one chunk that starts an association (RFC 9260, 3.3.2).
func sctp(from, to uint16, tag uint32, chunk byte) []byte {
	p := binary.BigEndian.AppendUint16(nil, from)
	p = binary.BigEndian.AppendUint16(p, to)
	p = binary.BigEndian.AppendUint32(p, tag)
	p = append(p, 0, 0, 0, 0, chunk, 0, 0, 20)
	for _, v := range []uint32{sctpTag, 65536, 1<<16 | 1, 1} { // tag, window, streams, first number
		p = binary.BigEndian.AppendUint32(p, v)
	}
	binary.LittleEndian.PutUint32(p[8:], crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)))
	return p
}
