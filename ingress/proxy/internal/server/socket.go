package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// listenShared listens on a port that a proxy of another version may still be serving. From then on, all new connections
// go to the new socket.
func listenShared(ctx context.Context, addr string) (net.Listener, error) {
	cfg := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return withFD(c, func(fd int) error {
			return errors.Join(
				unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
				// TCP_USER_TIMEOUT aborts a connection whose peer accepts no data. Accepted connections inherit this
				// option.
				unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(stallTimeout.Milliseconds())))
		})
	}}
	cfg.SetMultipathTCP(false) // MPTCP sockets support neither the timeout nor the filter
	l, err := cfg.Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if socket, ok := l.(syscall.Conn); ok {
		err = preferSecond(socket)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("take over %s: %w", addr, err), l.Close())
	}
	return l, nil
}

// preferSecond directs new connections to the second socket of the SO_REUSEPORT group, which is the newer one. The kernel
// ignores the filter while the group has only one socket.
func preferSecond(socket syscall.Conn) error {
	c, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	return withFD(c, func(fd int) error {
		program := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 1}}
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, &program)
	})
}

func withFD(c syscall.RawConn, do func(fd int) error) (err error) {
	if failed := c.Control(func(fd uintptr) { err = do(int(fd)) }); failed != nil {
		return failed
	}
	return err
}
