package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/ruleset"
)

// listenShared listens on a port that a proxy of another version may still be serving. From then on, all new connections
// go to the new socket.
func listenShared(ctx context.Context, addr string) (net.Listener, error) {
	cfg := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return withFD(c, func(fd int) error {
			return errors.Join(
				unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
				// Accepted connections inherit this. It aborts a connection whose peer accepts no data.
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

// nobody is the UID and GID of the confined proxy. The data plane recognizes the proxy's connections by it.
const nobody = ruleset.ProxyUID

// DropPrivileges makes the process run as nobody, with no capability except CAP_NET_BIND_SERVICE. It needs a binary
// without cgo, because only then can Go make a system call on all threads.
func DropPrivileges() error {
	const keep = 1 << unix.CAP_NET_BIND_SERVICE
	header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	sets := &[2]unix.CapUserData{{Effective: keep, Permitted: keep}}
	for _, call := range [][4]uintptr{
		{unix.SYS_PRCTL, unix.PR_SET_KEEPCAPS, 1},
		{unix.SYS_SETGROUPS},
		{unix.SYS_SETRESGID, nobody, nobody, nobody},
		{unix.SYS_SETRESUID, nobody, nobody, nobody},
		{unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1},
	} {
		if _, _, errno := syscall.AllThreadsSyscall6(call[0], call[1], call[2], call[3], 0, 0, 0); errno != 0 {
			return fmt.Errorf("drop privileges: system call %d: %w", call[0], errno)
		}
	}
	//nolint:gosec // capset takes two pointers
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(header)), uintptr(unsafe.Pointer(sets)), 0); errno != 0 {
		return fmt.Errorf("drop capabilities: %w", errno)
	}
	return nil
}
