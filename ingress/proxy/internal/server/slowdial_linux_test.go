package server

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// listenWithFullBacklog returns a listener that drops each SYN until Accept is called.
func listenWithFullBacklog(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	raw, err := l.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if failed := raw.Control(func(fd uintptr) { err = unix.Listen(int(fd), 0) }); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	first, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = first.Close() })
	return l
}

func TestRetransmittedAttemptDoesNotReachARetiredBackend(t *testing.T) {
	for name, want := range map[string]error{"current": nil, "retired": errRetired} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := listenWithFullBacklog(t)
			b := newBackend(backendKey{addr: netip.MustParseAddrPort(l.Addr().String())})
			time.AfterFunc(slowDial/2, func() {
				b.retired.Store(want != nil)
				if first, err := l.Accept(); err == nil {
					_ = first.Close()
				}
			})
			conn, err := b.dial(t.Context(), "tcp", "")
			if err == nil {
				_ = conn.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}
