// Package dump reads netlink dumps, which may be very large. It reads in large batches and produces
// no garbage.
package dump

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// readSize is the size of the read buffer, in bytes. The kernel fills up to half of the buffer per batch. For each
// batch, the kernel finds its resume position by counting entries from the start. Each additional batch therefore costs
// another walk of the list.
const readSize = 64 << 10

// responseTimeout is the timeout for one response. The kernel normally responds immediately.
const responseTimeout = 10 * time.Second

// The lengths of the headers of a message and of an attribute.
const (
	messageHeader   = unix.SizeofNlMsghdr
	attributeHeader = unix.SizeofNlAttr
)

// Conn is a connection to one netlink subsystem. It is not safe for concurrent use.
type Conn struct {
	*netlink.Conn
	raw syscall.RawConn
	buf []byte
}

// Dial connects to a netlink subsystem, such as unix.NETLINK_ROUTE, in the network namespace of the
// calling thread.
func Dial(protocol int) (*Conn, error) {
	nl, err := netlink.Dial(protocol, nil)
	if err != nil {
		return nil, fmt.Errorf("open netlink %d: %w", protocol, err)
	}
	raw, err := nl.SyscallConn()
	if err != nil {
		nl.Close()
		return nil, fmt.Errorf("open netlink %d: %w", protocol, err)
	}
	return &Conn{Conn: nl, raw: raw}, nil
}

// Each requests a dump and calls do for each message, without its header. The data is valid until do returns. The
// callback must not use the connection. interrupted is set if the list changed during the dump, so entries may be
// missing.
func (c *Conn) Each(kind uint16, request []byte, do func(kind uint16, data []byte)) (interrupted bool, err error) {
	if c.buf == nil {
		c.buf = make([]byte, readSize)
	}
	sent, err := c.Send(netlink.Message{
		Header: netlink.Header{Type: netlink.HeaderType(kind), Flags: netlink.Request | netlink.Dump},
		Data:   request,
	})
	for done := false; err == nil && !done; {
		var b []byte
		if b, err = c.read(); err != nil {
			break
		}
		var some bool
		done, some, err = each(b, sent.Header.Sequence, do)
		interrupted = interrupted || some
	}
	return interrupted, err
}

// each calls do for each message in b and reports whether the dump is complete. It skips responses
// to other requests.
func each(b []byte, sequence uint32, do func(kind uint16, data []byte)) (done, interrupted bool, err error) {
	for len(b) >= messageHeader {
		n := int(binary.NativeEndian.Uint32(b))
		if n < messageHeader || n > len(b) {
			return false, false, fmt.Errorf("invalid netlink message length %d with %d bytes remaining: %w", n, len(b), unix.EBADMSG)
		}
		kind, flags, replySeq := binary.NativeEndian.Uint16(b[4:]), binary.NativeEndian.Uint16(b[6:]), binary.NativeEndian.Uint32(b[8:])
		data := b[messageHeader:n]
		b = b[min(Align(n), len(b)):]
		if replySeq != sequence {
			continue
		}
		interrupted = interrupted || flags&unix.NLM_F_DUMP_INTR != 0
		switch kind {
		case unix.NLMSG_ERROR, unix.NLMSG_DONE:
			return true, interrupted, errno(data)
		}
		do(kind, data)
	}
	return false, interrupted, nil
}

// errno returns the error code at the start of a message, or nil.
func errno(data []byte) error {
	if len(data) < 4 {
		return nil
	}
	if n := int32(binary.NativeEndian.Uint32(data)); n < 0 {
		return unix.Errno(-n)
	}
	return nil
}

// read returns the next messages. They point into the connection's buffer.
func (c *Conn) read() ([]byte, error) {
	if err := c.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	var n int
	var failed error
	err := c.raw.Read(func(fd uintptr) bool {
		n, failed = unix.Read(int(fd), c.buf)
		return !errors.Is(failed, unix.EAGAIN) && !errors.Is(failed, unix.EINTR)
	})
	return c.buf[:max(n, 0)], cmp.Or(err, failed)
}

// Attribute is one attribute of a message. Whole includes its header, but not its padding.
type Attribute struct {
	Kind  uint16
	Data  []byte
	Whole []byte
}

// Next splits off the first attribute. ok is false if there is no valid one.
func Next(b []byte) (a Attribute, rest []byte, ok bool) {
	if len(b) < attributeHeader {
		return Attribute{}, nil, false
	}
	n := int(binary.NativeEndian.Uint16(b))
	if n < attributeHeader || n > len(b) {
		return Attribute{}, nil, false
	}
	kind := binary.NativeEndian.Uint16(b[2:]) &^ (unix.NLA_F_NESTED | unix.NLA_F_NET_BYTEORDER)
	return Attribute{kind, b[attributeHeader:n], b[:n]}, b[min(Align(n), len(b)):], true
}

// Align returns the length including padding.
func Align(n int) int { return (n + unix.NLMSG_ALIGNTO - 1) &^ (unix.NLMSG_ALIGNTO - 1) }
