package listeners

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	tcpSynSent      = 2
	diagID          = 4  // offset of inet_diag_sockid in inet_diag_msg
	diagDestination = 24 // offset of idiag_dst
	diagRequestID   = 8  // offset of inet_diag_sockid in inet_diag_req_v2
)

// AbortAttempts fails the pending TCP connection attempts to the given addresses with ECONNABORTED. It operates in the
// network namespace of the calling thread.
func AbortAttempts(to map[netip.Addr]bool) error {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		messages, err := dump(family, unix.IPPROTO_TCP, tcpSynSent)
		if err != nil {
			return fmt.Errorf("list connection attempts: %w", err)
		}
		for _, m := range messages {
			if len(m) < diagMessage || !to[destination(family, m)] {
				continue
			}
			if err := destroy(family, m); err != nil && !errors.Is(err, unix.ENOENT) {
				return fmt.Errorf("abort a connection attempt, which needs CONFIG_INET_DIAG_DESTROY: %w", err)
			}
		}
	}
	return nil
}

func destination(family byte, message []byte) netip.Addr {
	if family == unix.AF_INET {
		return netip.AddrFrom4([4]byte(message[diagDestination:]))
	}
	return netip.AddrFrom16([16]byte(message[diagDestination:])).Unmap()
}

// destroy aborts the TCP socket of an inet_diag_msg.
func destroy(family byte, message []byte) error {
	req := nl.NewNetlinkRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK)
	body := make([]byte, diagRequest)
	body[0], body[1] = family, unix.IPPROTO_TCP
	copy(body[diagRequestID:], message[diagID:])
	req.AddRawData(body)
	_, err := req.Execute(unix.NETLINK_SOCK_DIAG, 0)
	return err
}
