// Package echo sends ICMP echo requests with a route and packet size that the caller chooses.
package echo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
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
	// Via, if set, is the address whose route an IPv4 request takes instead of the route to To. It requires From.
	Via netip.Addr
	// Mark is the firewall mark that selects the route, through policy routing.
	Mark uint32
	// Size is the IP packet size in bytes. The packet is not fragmented locally.
	Size int
}

// Answered sends the requests from the network namespace of the calling thread and reports which got a response. All
// requests must have the same address family. An echo reply counts as a response. A "host unreachable" error also
// counts, because it proves the round trip too. A node's kernel sends that error if no task has the address.
func Answered(ctx context.Context, echoes []Request) ([]bool, error) {
	probes := make([][]Request, len(echoes))
	for i, e := range echoes {
		probes[i] = slices.Repeat([]Request{e}, maxAttempts)
	}
	return Try(ctx, probes)
}

// Try is like [Answered], but each probe lists its attempts, which are sent 400 ms apart until one gets a response. All
// probes must have the same number of attempts, at least one. If From equals To, the request's return is a response.
func Try(ctx context.Context, probes [][]Request) ([]bool, error) {
	return TryCounting(ctx, probes, make([]int, len(probes)))
}

// TryCounting is like [Try], and adds the number of attempts that each probe has sent to sent.
func TryCounting(ctx context.Context, probes [][]Request, sent []int) ([]bool, error) {
	got := make([]bool, len(probes))
	if len(probes) == 0 {
		return got, nil
	}
	fam := familyOf(probes[0][0].To)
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
	responses, err := fam.listen(id)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(responses) }()
	for attempt := range probes[0] {
		for i, p := range probes {
			if got[i] {
				continue
			}
			sent[i]++
			if err := fam.send(conn, p[attempt], id, i); err != nil {
				return nil, err
			}
		}
		if err := fam.collect(ctx, responses, id, got); err != nil {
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
	ownHeader              int // socket option: the caller writes the IP header
	etherType              uint16
	protocolOffset         uint32 // in the IP header
}

func familyOf(to netip.Addr) family {
	if to.Is4() {
		return family{
			"ip4:icmp", "0.0.0.0", unix.IPPROTO_ICMP, ipv4.HeaderLen, 1,
			ipv4.ICMPTypeEcho, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE, unix.IP_HDRINCL, unix.ETH_P_IP, 9,
		}
	}
	return family{
		"ip6:ipv6-icmp", "::", unix.IPPROTO_ICMPV6, ipv6.HeaderLen, 0,
		ipv6.ICMPTypeEchoRequest, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE, unix.IPV6_HDRINCL, unix.ETH_P_IPV6, 6,
	}
}

const (
	icmpHeader = 8 // size of the echo header in bytes
	idOffset   = 4 // of the ID in that header
)

// marshal returns the ICMP message. It adds the IP header if the kernel would write another destination.
func (f family) marshal(e Request, id, seq int) ([]byte, error) {
	data := make([]byte, max(0, e.Size-f.header-icmpHeader))
	msg, err := (&icmp.Message{Type: f.request, Body: &icmp.Echo{ID: id, Seq: seq, Data: data}}).Marshal(nil)
	if err != nil || !e.Via.IsValid() {
		return msg, err
	}
	header, err := (&ipv4.Header{Len: f.header, Flags: ipv4.DontFragment, TTL: 64, Protocol: f.protocol, Src: e.From.AsSlice(), Dst: e.To.AsSlice()}).Marshal()
	return append(header, msg...), err
}

func (f family) send(conn *net.IPConn, e Request, id, seq int) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("set up ICMP socket: %w", err)
	}
	hasHeader := 0
	if e.Via.IsValid() {
		hasHeader = 1
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = errors.Join(
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(e.Mark)),
			unix.SetsockoptInt(int(fd), f.level, f.option, f.noSplit),
			unix.SetsockoptInt(int(fd), f.level, f.ownHeader, hasHeader),
		)
	})
	if err := errors.Join(err, failed); err != nil {
		return fmt.Errorf("set up ICMP socket: %w", err)
	}
	msg, err := f.marshal(e, id, seq)
	if err != nil {
		return fmt.Errorf("build echo request: %w", err)
	}
	control := &ipv4.ControlMessage{Src: e.From.AsSlice(), IfIndex: e.Device}
	_, _, err = conn.WriteMsgIP(msg, control.Marshal(), &net.IPAddr{IP: cmp.Or(e.Via, e.To).AsSlice()})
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
