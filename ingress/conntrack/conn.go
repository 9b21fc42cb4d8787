package conntrack

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
)

// deleteTimeout is the timeout for deleting a flow.
const deleteTimeout = 10 * time.Second

// Conn queries the connection tracking of a network namespace. It is not safe for concurrent use.
type Conn struct {
	nl *dump.Conn
	// flow is the last flow read. The struct is reused to avoid an allocation for each of very many flows.
	flow Flow
}

// Dial connects to the network namespace of the calling thread.
func Dial() (*Conn, error) {
	nl, err := dump.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open conntrack: %w", err)
	}
	return &Conn{nl: nl}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.nl.Close() }

// Each calls do for each matching flow. The flow is valid until do returns; see Keep. The callback must not use the
// connection.
func (c *Conn) Each(f Filter, do func(*Flow)) error {
	matches := f.matcher()
	matching := func(flow *Flow) {
		if matches(flow) {
			do(flow)
		}
	}
	for _, q := range f.queries() {
		attributes, err := f.attributes(q)
		if err != nil {
			return fmt.Errorf("list flows: %w", err)
		}
		err = c.list(attributes, q.family, matching)
		if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL) {
			// The kernel supports filters, but rejects this filter. The remaining queries would fail too, so list all
			// flows.
			return c.list(nil, unix.AF_UNSPEC, matching)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// list calls do for each flow in a dump with the given attributes.
func (c *Conn) list(attributes []byte, family uint8, do func(*Flow)) error {
	_, err := c.nl.Each(messageType(messageGet), body(family, attributes), func(kind uint16, data []byte) {
		if kind == messageType(messageNew) && c.flow.parse(data) {
			do(&c.flow)
		}
	})
	if err != nil {
		return fmt.Errorf("list flows: %w", err)
	}
	return nil
}

// Delete deletes a flow, so that its next packet starts a new one. It returns unix.ENOENT if the
// flow no longer exists.
func (c *Conn) Delete(f Flow) error {
	attributes := slices.Concat(padded(f.key.original), padded(f.key.zone), padded(f.key.id))
	if err := c.execute(messageDelete, 0, f.key.family, attributes); err != nil {
		return fmt.Errorf("delete the flow to %s: %w", f.Server, err)
	}
	return nil
}

func (c *Conn) execute(message uint16, flags netlink.HeaderFlags, family uint8, attributes []byte) error {
	if err := c.nl.SetDeadline(time.Now().Add(deleteTimeout)); err != nil {
		return err
	}
	_, err := c.nl.Execute(netlink.Message{
		Header: netlink.Header{Type: netlink.HeaderType(messageType(message)), Flags: netlink.Request | netlink.Acknowledge | flags},
		Data:   body(family, attributes),
	})
	return err
}

// padded pads an attribute so that another can follow it.
func padded(a []byte) []byte {
	return append(slices.Clone(a), make([]byte, dump.Align(len(a))-len(a))...)
}

// messageType returns the netfilter message type for a conntrack message.
func messageType(message uint16) uint16 { return unix.NFNL_SUBSYS_CTNETLINK<<8 | message }

// body returns a message without its netlink header.
func body(family uint8, attributes []byte) []byte {
	return append([]byte{family, unix.NFNETLINK_V0, 0, 0}, attributes...)
}
