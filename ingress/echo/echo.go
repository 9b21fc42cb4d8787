// Package echo sends ICMP echo requests with a route and packet size that the caller chooses.
package echo

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

const (
	// maxAttempts is the number of attempts per echo request, and attemptTimeout is the timeout of
	// each. Packets get lost, and kernels rate-limit ICMP errors.
	maxAttempts    = 3
	attemptTimeout = 400 * time.Millisecond
)

// Request is one ICMP echo request.
type Request struct {
	To netip.Addr
	// From and Device, an interface index, override the source address and the output device of an IPv4 request.
	// Either may be zero.
	From   netip.Addr
	Device int
	// Mark is the firewall mark that selects the route, through policy routing.
	Mark uint32
	// Size is the IP packet size in bytes. The packet is not fragmented locally.
	Size int
}

// Answered sends the requests from the network namespace of the calling thread and reports which got a response. All
// requests must have the same address family. An echo reply counts as a response. A "host unreachable" error also
// counts, because it proves the round trip too. A node's kernel sends that error if no task has the address.
func Answered(ctx context.Context, echoes []Request) ([]bool, error) {
	got := make([]bool, len(echoes))
	if len(echoes) == 0 {
		return got, nil
	}
	fam := familyOf(echoes[0].To)
	packets, err := new(net.ListenConfig).ListenPacket(ctx, fam.network, fam.any)
	if err != nil {
		return nil, fmt.Errorf("open ICMP socket: %w", err)
	}
	defer packets.Close()
	defer context.AfterFunc(ctx, func() { _ = packets.Close() })()
	conn, ok := packets.(*net.IPConn)
	if !ok {
		return nil, fmt.Errorf("open ICMP socket: got a %T", packets)
	}
	id := rand.IntN(1 << 16) //nolint:gosec // identifies our replies, not security-sensitive
	for range maxAttempts {
		for i, e := range echoes {
			if got[i] {
				continue
			}
			if err := fam.send(conn, e, id, i); err != nil {
				return nil, err
			}
		}
		if err := fam.collect(conn, id, got); err != nil {
			return nil, err
		}
		if !slices.Contains(got, false) {
			break
		}
	}
	return got, nil
}

// family holds the parameters that differ between ICMP and ICMPv6.
type family struct {
	network, any           string
	protocol, header       int // ICMP protocol number; IP header size in bytes
	noHost                 int // ICMP code for an unreachable route
	request                icmp.Type
	level, option, noSplit int // socket option: do not fragment, do not cache the path MTU
}

func familyOf(to netip.Addr) family {
	if to.Is4() {
		return family{
			"ip4:icmp", "0.0.0.0", unix.IPPROTO_ICMP, ipv4.HeaderLen, 1,
			ipv4.ICMPTypeEcho, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE,
		}
	}
	return family{
		"ip6:ipv6-icmp", "::", unix.IPPROTO_ICMPV6, ipv6.HeaderLen, 0,
		ipv6.ICMPTypeEchoRequest, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE,
	}
}

const icmpHeader = 8 // size of the echo header in bytes

func (f family) send(conn *net.IPConn, e Request, id, seq int) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("set up ICMP socket: %w", err)
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = errors.Join(
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(e.Mark)),
			unix.SetsockoptInt(int(fd), f.level, f.option, f.noSplit),
		)
	})
	if err := errors.Join(err, failed); err != nil {
		return fmt.Errorf("set up ICMP socket: %w", err)
	}
	data := make([]byte, max(0, e.Size-f.header-icmpHeader))
	msg, err := (&icmp.Message{Type: f.request, Body: &icmp.Echo{ID: id, Seq: seq, Data: data}}).Marshal(nil)
	if err != nil {
		return fmt.Errorf("build echo request: %w", err)
	}
	control := &ipv4.ControlMessage{Src: e.From.AsSlice(), IfIndex: e.Device}
	_, _, err = conn.WriteMsgIP(msg, control.Marshal(), &net.IPAddr{IP: e.To.AsSlice()})
	if isUnroutable(err) {
		return nil // a missing route is a probe result, not an error
	}
	return err
}

// isUnroutable reports whether err means that the kernel cannot route the packet.
func isUnroutable(err error) bool {
	var errno syscall.Errno
	return errors.As(err, &errno) && slices.Contains([]syscall.Errno{
		unix.EHOSTUNREACH, unix.ENETUNREACH, unix.EMSGSIZE, unix.EPERM, unix.ENOBUFS, unix.EINVAL, unix.EACCES, unix.EADDRNOTAVAIL,
	}, errno)
}

// collect records responses until all have arrived or the timeout expires.
func (f family) collect(conn net.PacketConn, id int, got []bool) error {
	if err := conn.SetReadDeadline(time.Now().Add(attemptTimeout)); err != nil {
		return fmt.Errorf("set up ICMP socket: %w", err)
	}
	buf := make([]byte, 64<<10)
	for slices.Contains(got, false) {
		n, _, err := conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read ICMP: %w", err)
		}
		if i, ok := f.parseReply(buf[:n], id); ok && i < len(got) {
			got[i] = true
		}
	}
	return nil
}

// parseReply returns the sequence number of the echo request that a message responds to. ok is false unless that
// request has the given id.
func (f family) parseReply(b []byte, id int) (seq int, ok bool) {
	msg, err := icmp.ParseMessage(f.protocol, b)
	if err != nil {
		return 0, false
	}
	switch body := msg.Body.(type) {
	case *icmp.Echo:
		isReply := msg.Type == ipv4.ICMPTypeEchoReply || msg.Type == ipv6.ICMPTypeEchoReply
		return body.Seq, isReply && body.ID == id
	case *icmp.DstUnreach:
		if msg.Code != f.noHost {
			return 0, false // other codes come from a firewall, and do not count as a response
		}
		// The body quotes our request: the IP header, then type, code, checksum, ID and sequence
		// number.
		if len(body.Data) < f.header+icmpHeader {
			return 0, false
		}
		own := body.Data[f.header:]
		return int(binary.BigEndian.Uint16(own[6:])), int(binary.BigEndian.Uint16(own[4:])) == id
	}
	return 0, false
}
