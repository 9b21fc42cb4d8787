package daemon

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// notifySocket is systemd's end of NOTIFY_SOCKET.
type notifySocket struct {
	t    *testing.T
	conn *net.UnixConn
}

func listenAsSystemd(t *testing.T, watchdogUsec string, watchdogPID int) notifySocket {
	t.Helper()
	path := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", watchdogUsec)
	t.Setenv("WATCHDOG_PID", strconv.Itoa(watchdogPID))
	return notifySocket{t, conn}
}

func (s notifySocket) receive() string {
	s.t.Helper()
	if err := s.conn.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		s.t.Fatal(err)
	}
	message := make([]byte, 256)
	n, err := s.conn.Read(message)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(message[:n])
}

func (s notifySocket) expect(want string) {
	s.t.Helper()
	if got := s.receive(); got != want {
		s.t.Fatalf("systemd received %q, want %q", got, want)
	}
}

func TestWatchdogIsPingedFromReadinessUntilStop(t *testing.T) {
	const ping = "WATCHDOG_USEC=60000\nWATCHDOG=1"
	systemd := listenAsSystemd(t, "60000", os.Getpid())
	r := newReadiness(slog.New(slog.DiscardHandler))
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"} {
		if _, isSet := os.LookupEnv(name); isSet {
			t.Errorf("child processes would inherit %s", name)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- r.notify(ctx) }()
	systemd.expect("READY=1")
	for range 3 {
		systemd.expect(ping)
	}
	stop()
	last := ping
	for last == ping {
		last = systemd.receive()
	}
	if last != "WATCHDOG_USEC=0" {
		t.Errorf("the last notification is %q, want the watchdog to be disabled", last)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestNoPingsWithoutOwnWatchdog(t *testing.T) {
	for name, tt := range map[string]struct {
		usec string
		pid  int
	}{
		"older unit":      {"", os.Getpid()},
		"another process": {"60000", os.Getppid()},
		"invalid timeout": {"soon", os.Getpid()},
	} {
		t.Run(name, func(t *testing.T) {
			systemd := listenAsSystemd(t, tt.usec, tt.pid)
			r := newReadiness(slog.New(slog.DiscardHandler))
			ctx, stop := context.WithCancel(t.Context())
			stop()
			if err := r.notify(ctx); err != nil {
				t.Fatal(err)
			}
			if err := r.send(ctx, "END"); err != nil {
				t.Fatal(err)
			}
			systemd.expect("READY=1")
			systemd.expect("END")
		})
	}
}
