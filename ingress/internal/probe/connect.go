package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Connect tests a connection from the calling thread's network namespace. For UDP it sends an empty
// datagram, and nil means that the datagram was not rejected.
func Connect(ctx context.Context, protocol uint8, to netip.AddrPort) error {
	network := "tcp"
	if protocol == unix.IPPROTO_UDP {
		network = "udp"
	}
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, to.String())
	if err != nil {
		return rootCause(err)
	}
	defer conn.Close()
	if network == "tcp" {
		return nil
	}
	if _, err := conn.Write(nil); err != nil {
		return rootCause(err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(udpRejectTimeout))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return rootCause(err)
	}
	return nil
}

// rootCause returns the cause of a connection error, without the operation and the address.
func rootCause(err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return errno
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no response within %s", dialTimeout)
	}
	return err
}
