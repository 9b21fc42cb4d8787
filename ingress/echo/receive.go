package echo

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

const (
	// snapLength is the number of bytes that are read of each response.
	snapLength = 128
	// receiveBuffer holds the responses to about a thousand full-size requests, in bytes.
	receiveBuffer = 2 << 20
	// pollMillis limits how long a cancellation goes unnoticed.
	pollMillis = 50
)

// listen opens a packet socket for the ICMP messages that have or quote the given ID. Unlike an ICMP socket, it receives
// them before the host's firewall, which may drop all ICMP.
func (f family) listen(id int) (fd int, err error) {
	if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0); err != nil {
		return 0, fmt.Errorf("open packet socket: %w", err)
	}
	const load, equal = unix.BPF_LD | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ
	filter := []unix.SockFilter{
		{Code: load | unix.BPF_B, K: f.protocolOffset},
		{Code: equal, K: uint32(f.protocol), Jf: 5},
		{Code: load | unix.BPF_H, K: uint32(f.header + idOffset)},
		{Code: equal, K: uint32(id), Jt: 2},
		{Code: load | unix.BPF_H, K: uint32(f.header + icmpHeader + f.header + idOffset)},
		{Code: equal, K: uint32(id), Jf: 1},
		{Code: unix.BPF_RET, K: snapLength},
		{Code: unix.BPF_RET},
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) // not allowed in a user namespace
	err = errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, f.etherType))}),
	)
	if err != nil {
		_ = unix.Close(fd)
		return 0, fmt.Errorf("set up packet socket: %w", err)
	}
	return fd, nil
}

// collect records responses until all have arrived or the timeout expires. It reads the queued responses even after
// the timeout, so that a process without CPU time does not take them for lost.
func (f family) collect(ctx context.Context, fd, id int, got []bool) error {
	deadline, buf := time.Now().Add(attemptTimeout), make([]byte, snapLength)
	for slices.Contains(got, false) && ctx.Err() == nil {
		expired := time.Now().After(deadline)
		n, err := unix.Read(fd, buf)
		switch {
		case err == nil:
			if i, ok := f.parseReply(buf[:n], id); ok && i < len(got) {
				got[i] = true
			}
		case !errors.Is(err, unix.EAGAIN):
			return fmt.Errorf("read ICMP: %w", err)
		case expired:
			return nil
		default:
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, pollMillis) // the next read reports errors
		}
	}
	return ctx.Err()
}

// parseReply returns the sequence number of the echo request that an IP packet responds to. ok is false unless that
// request has the given id.
func (f family) parseReply(packet []byte, id int) (seq int, ok bool) {
	msg, err := icmp.ParseMessage(f.protocol, packet[min(f.header, len(packet)):])
	if err != nil {
		return 0, false
	}
	fromSelf := f.header == ipv4.HeaderLen && bytes.Equal(packet[12:16], packet[16:20]) // source and destination
	switch body := msg.Body.(type) {
	case *icmp.Echo:
		isReply := msg.Type == ipv4.ICMPTypeEchoReply || msg.Type == ipv6.ICMPTypeEchoReply
		isReflected := msg.Type == ipv4.ICMPTypeEcho && fromSelf
		return body.Seq, (isReply || isReflected) && body.ID == id
	case *icmp.DstUnreach:
		if msg.Code != f.noHost || fromSelf {
			return 0, false // a firewall or this host has rejected the request
		}
		// The body quotes our request: the IP header, then type, code, checksum, ID and sequence number.
		if len(body.Data) < f.header+icmpHeader {
			return 0, false
		}
		own := body.Data[f.header+idOffset:]
		return int(binary.BigEndian.Uint16(own[2:])), int(binary.BigEndian.Uint16(own)) == id
	}
	return 0, false
}
