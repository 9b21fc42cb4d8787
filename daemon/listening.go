package daemon

import (
	"errors"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// listenTimeout exceeds the round-trip time of any network on which raft can keep its leader.
const listenTimeout = 250 * time.Millisecond

// isListening reports whether a TCP handshake with IP:PORT succeeds. Only the two kernels take part, so the result does
// not depend on the load of either daemon. With package net, the deadline could expire while the goroutine waits for a
// CPU.
func isListening(addr string) bool {
	peer, err := netip.ParseAddrPort(addr)
	if err != nil {
		return false
	}
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: peer.Addr().As16(), Port: int(peer.Port())})
	if peer.Addr().Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: peer.Addr().As4(), Port: int(peer.Port())}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if err := unix.Connect(fd, to); !errors.Is(err, unix.EINPROGRESS) {
		return err == nil
	}
	socket, remaining := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, unix.NsecToTimespec(listenTimeout.Nanoseconds())
	for {
		// The kernel subtracts the elapsed time from remaining.
		if _, err := unix.Ppoll(socket, &remaining, nil); !errors.Is(err, unix.EINTR) {
			return socket[0].Revents == unix.POLLOUT
		}
	}
}
