package server

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/thread"
)

// nobody is the UID and GID of the confined proxy. The data plane recognizes the proxy's connections by this UID.
const nobody = ruleset.ProxyUID

// binder is a thread that may bind ports below 1024. A nil binder runs functions on the caller's thread.
type binder chan func()

// do calls f on the binder's thread.
func (b binder) do(f func() error) error {
	if b == nil {
		return f()
	}
	done := make(chan error)
	b <- func() { done <- f() }
	return <-done
}

// dropPrivileges makes the process run as nobody, without capabilities. Only the returned thread keeps
// CAP_NET_BIND_SERVICE, so that the proxy can later retry a port that is currently in use by another process.
func dropPrivileges() (binder, error) {
	b, dropped := make(binder), make(chan error)
	go func() {
		dropped <- thread.Disposable(func() error {
			if err := becomeNobody(); err != nil {
				return fmt.Errorf("drop privileges: %w", err)
			}
			dropped <- nil
			for {
				(<-b)()
			}
		})
	}()
	return b, <-dropped
}

// becomeNobody changes the user of all threads. The calling thread keeps one capability.
func becomeNobody() error {
	// Ignore the error. A binary with cgo cannot make a system call on all threads, but the proxy executes no programs,
	// so it does not depend on no_new_privs.
	_, _, _ = syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0)
	const keep = 1 << unix.CAP_NET_BIND_SERVICE
	sets := [2]unix.CapUserData{{Effective: keep, Permitted: keep}}
	return errors.Join(
		unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0),
		syscall.Setgroups(nil), syscall.Setresgid(nobody, nobody, nobody), syscall.Setresuid(nobody, nobody, nobody),
		unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]))
}
