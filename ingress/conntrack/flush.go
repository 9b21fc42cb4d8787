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
// error for IPv6, where the kernel would delete the flows of every other address; see Filter.queries.
func (c *Conn) Flush(protocol uint8, called, server netip.Addr) error {
	if !server.Is4() || called.Is6() {
		return errors.ErrUnsupported
	}
	attributes, err := Filter{Protocol: protocol}.attributes(query{server: server, called: called})
	if err == nil {
		err = c.delete(unix.AF_INET, attributes)
	}
	if errors.Is(err, unix.EINVAL) {
		err = errors.ErrUnsupported
	}
	if err != nil {
		return fmt.Errorf("delete the flows to %s: %w", server, err)
	}
	return nil
}
