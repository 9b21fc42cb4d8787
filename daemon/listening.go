package daemon

import (
	"errors"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// listenTimeout exceeds the round-trip time of any network on which raft can keep its leader.
const listenTimeout = 250 * time.Millisecond

// isListening reports whether IP:PORT accepts TCP connections. Only the two kernels take part in the handshake, so a
// busy daemon passes the check unless its accept queue is full.
func isListening(addr string) bool {
	const attempts = 2 // retry here, because the kernel retransmits a lost SYN only after a second
	peer, err := netip.ParseAddrPort(addr)
	for range attempts {
		if err == nil && completesHandshake(peer) {
			return true
		}
	}
	return false
}

// completesHandshake does not use package net, whose deadline could expire while the goroutine waits for a CPU.
func completesHandshake(peer netip.AddrPort) bool {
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
		// The kernel subtracts the elapsed time from the variable "remaining".
		if _, err := unix.Ppoll(socket, &remaining, nil); !errors.Is(err, unix.EINTR) {
			return socket[0].Revents == unix.POLLOUT
		}
	}
}
