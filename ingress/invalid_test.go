package ingress

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
)

// TestOutOfWindowSegmentKeepsConnection sends a segment far outside a connection's window, like an old, delayed
// segment. Conntrack treats the segment as invalid and does not translate its addresses. If the segment were delivered,
// the receiver would not recognize it and would reset the connection.
func TestOutOfWindowSegmentKeepsConnection(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, b := l.task(1, "a"), l.task(2, "b")
	l.publish(8001, a)
	l.apply()
	tests := map[string]struct {
		client  string
		by      string // the sender's namespace
		reply   bool
		liberal bool // the task's node accepts out-of-window segments
	}{
		"reply to another node":                       {client: l.nodes[2].netns, by: l.netnsOf(a), reply: true},
		"reply to a task":                             {client: l.netnsOf(b), by: l.netnsOf(a), reply: true},
		"reply to the task's own node":                {client: l.nodes[1].netns, by: l.netnsOf(a), reply: true},
		"liberal conntrack, reply to another node":    {client: l.nodes[2].netns, by: l.netnsOf(a), reply: true, liberal: true},
		"liberal conntrack, reply to a task":          {client: l.netnsOf(b), by: l.netnsOf(a), reply: true, liberal: true},
		"liberal conntrack, reply to the called node": {client: l.nodes[0].netns, by: l.netnsOf(a), reply: true, liberal: true},
		"request from an external client":             {client: l.client, by: l.client},
		"request from a task":                         {client: l.netnsOf(b), by: l.netnsOf(b)},
	}
	for name, tt := range tests {
		for i, called := range []netip.Addr{l.addr4(101), l.addr6(101)} {
			t.Run(fmt.Sprint(name, ", through ", called), func(t *testing.T) {
				called, server := netip.AddrPortFrom(called, 8001), netip.AddrPortFrom(desired.TaskAddrs(a)[i], 80)
				liberal := map[bool]string{true: "1", false: "0"}[tt.liberal]
				l.in(l.nodes[1].netns, "sysctl", "-qw", "net.netfilter.nf_conntrack_tcp_be_liberal="+liberal)
				c, err := l.dial(tt.client, "tcp", called.String())
				if err != nil {
					t.Fatal(err)
				}
				resp, err := l.request(c)
				if err != nil {
					t.Fatal(err)
				}
				_, from, _ := strings.Cut(resp, " saw ")
				local := netip.MustParseAddrPort(c.LocalAddr().String())
				client := netip.AddrPortFrom(netip.MustParseAddr(from), local.Port()) // as the task sees it
				next, awaited := sequenceNumbers(t, c)
				const beyond = 1 << 30
				s := segment{local, called, next + beyond, awaited}
				if tt.reply {
					s = segment{server, client, awaited + beyond, next}
				}
				if err := namespace.In(tt.by, s.send); err != nil {
					t.Fatal(err)
				}
				if _, err := l.request(c); err != nil {
					t.Errorf("the connection: %v", err)
				}
			})
		}
	}
}

// TestOutOfWindowHostSegmentIsNotDropped checks that out-of-window segments of the host's own connections
// are not dropped.
func TestOutOfWindowHostSegmentIsNotDropped(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	l.publish(8001, l.task(0, "a"))
	l.apply()
	l.serve(l.nodes[0].netns, "host")
	for port, want := range map[string]int{"80": 0, "8001": 1} {
		called := netip.MustParseAddrPort("10.77.0.101:" + port)
		c, err := l.dial(l.client, "tcp4", called.String())
		if err != nil {
			t.Fatal(err)
		}
		next, awaited := sequenceNumbers(t, c)
		s := segment{netip.MustParseAddrPort(c.LocalAddr().String()), called, next + 1<<30, awaited}
		if err := namespace.In(l.client, s.send); err != nil {
			t.Fatal(err)
		}
		if got := l.dropped(0, "drop invalid TCP to published port"); got != want {
			t.Errorf("a late segment to port %s: %d were dropped, want %d", port, got, want)
		}
		l.in(l.nodes[0].netns, "nft", "delete", "table", "ip", "muster")
		l.applyNode(0, true) // resets the counters
	}
	l.in(l.nodes[0].netns, "sysctl", "-qw", "net.netfilter.nf_conntrack_tcp_loose=0")
	l.applyNode(0, true)
	if rules := l.in(l.nodes[0].netns, "nft", "list chain ip muster input"); strings.Contains(rules, "drop invalid TCP to published port") {
		t.Errorf("mid-stream packets of an unknown connection are dropped, want a reset:\n%s", rules)
	}
}

// sequenceNumbers returns a connection's next send and receive sequence numbers.
func sequenceNumbers(t *testing.T, c net.Conn) (next, awaited uint32) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var failed error
	of := func(fd uintptr, queue int) uint32 {
		if failed == nil {
			failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR_QUEUE, queue)
		}
		n, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUEUE_SEQ)
		if failed == nil {
			failed = err
		}
		return uint32(n)
	}
	const (
		off, on        = -1, 1 // -1 turns TCP_REPAIR off without sending a window probe
		receive, send_ = 1, 2
	)
	err = raw.Control(func(fd uintptr) {
		if failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, on); failed != nil {
			return
		}
		next, awaited = of(fd, send_), of(fd, receive)
		if err := unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, off); failed == nil {
			failed = err
		}
	})
	if err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	return next, awaited
}

// segment is a TCP acknowledgment without data.
type segment struct {
	from, to netip.AddrPort
	seq, ack uint32
}

// send sends the segment from the network namespace of the calling thread.
func (s segment) send() error {
	const acknowledges, words, window = 0x10, 5, 1024
	b := binary.BigEndian.AppendUint16(nil, s.from.Port())
	b = binary.BigEndian.AppendUint16(b, s.to.Port())
	b = binary.BigEndian.AppendUint32(b, s.seq)
	b = binary.BigEndian.AppendUint32(b, s.ack)
	b = append(b, words<<4, acknowledges)
	b = binary.BigEndian.AppendUint16(b, window)
	b = append(b, 0, 0, 0, 0) // checksum, urgent pointer
	if s.from.Addr().Is6() {
		return s.send6(b)
	}
	binary.BigEndian.PutUint16(b[16:], s.checksum(b))
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_TCP)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: s.from.Addr().As4()}); err != nil {
		return err
	}
	return unix.Sendto(fd, b, 0, &unix.SockaddrInet4{Addr: s.to.Addr().As4()})
}

// send6 is like send, but for IPv6, where the kernel computes the checksum.
func (s segment) send6(b []byte) error {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_TCP)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const checksumAt = 16
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_CHECKSUM, checksumAt); err != nil {
		return err
	}
	if err := unix.Bind(fd, &unix.SockaddrInet6{Addr: s.from.Addr().As16()}); err != nil {
		return err
	}
	return unix.Sendto(fd, b, 0, &unix.SockaddrInet6{Addr: s.to.Addr().As16()})
}

// checksum returns the TCP checksum (RFC 9293, 3.1) of the header and the IP pseudo-header.
func (s segment) checksum(header []byte) uint16 {
	from, to := s.from.Addr().As4(), s.to.Addr().As4()
	all := append(append(from[:], to[:]...), 0, unix.IPPROTO_TCP, 0, byte(len(header)))
	all = append(all, header...)
	var sum uint32
	for i := 0; i < len(all); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(all[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
