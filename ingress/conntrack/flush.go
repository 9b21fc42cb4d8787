package conntrack

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Flush deletes the flows whose replies come from server. A nonzero protocol restricts the selection to that protocol.
// A valid address in called restricts it to that original destination. Flush is much faster than Each, because the
// kernel locks every bucket of its hash table for a dump, but skips the empty ones for a flush.
//
// Flush returns errors.ErrUnsupported before Linux 6.12, which rejects the incomplete tuples. Flush returns the same
// error for IPv6 if the kernel would delete the flows of every other address; see flushesIPv6.
func (c *Conn) Flush(protocol uint8, called, server netip.Addr) error {
	if !server.IsValid() || called.IsValid() && called.Is6() != server.Is6() || server.Is6() && !flushesIPv6() {
		return errors.ErrUnsupported
	}
	return c.flush(protocol, called, server)
}

func (c *Conn) flush(protocol uint8, called, server netip.Addr) error {
	q := query{family: unix.AF_INET, server: server, called: called}
	if server.Is6() {
		q.family = unix.AF_INET6
	}
	attributes, err := Filter{Protocol: protocol}.attributes(q)
	if err == nil {
		err = c.execute(messageDelete, 0, q.family, attributes)
	}
	if errors.Is(err, unix.EINVAL) {
		err = errors.ErrUnsupported
	}
	if err != nil {
		return fmt.Errorf("delete the flows to %s: %w", server, err)
	}
	return nil
}
