package daemon

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
)

// startSocket returns a socket that writes one byte to each connection, and its path. The directory
// name is short because socket paths have a length limit.
func startSocket(t *testing.T) (*socket, string) {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "sock-") //nolint:usetesting // the names of t.TempDir are too long for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := filepath.Join(dir, "run", "muster.sock")
	s, err := listen(path, ownerOnly(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			conn, err := s.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("x"))
			t.Cleanup(func() { _ = conn.Close() })
		}
	}()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		<-served
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			t.Errorf("the socket was not removed: %v", err)
		}
		_ = s.release()
	})
	return s, path
}

// dialSocket connects and reads the byte.
func dialSocket(t *testing.T, path string) net.Conn {
	t.Helper()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return conn
}

// TestSocketIsRecreated removes parts of the run directory under a running daemon. After the next
// check, clients must reach the daemon again, and no other daemon may acquire the directory.
func TestSocketIsRecreated(t *testing.T) {
	tests := map[string]func(dir string) error{
		"nothing removed":             func(string) error { return nil },
		"socket removed":              func(dir string) error { return os.Remove(filepath.Join(dir, "muster.sock")) },
		"directory removed":           os.RemoveAll,
		"directory renamed":           func(dir string) error { return os.Rename(dir, dir+".old") },
		"socket replaced by a file":   func(dir string) error { return replace(filepath.Join(dir, "muster.sock")) },
		"socket and PID file removed": func(dir string) error { return removeAll(dir, "muster.sock", "daemon.pid") },
		"the directory, for a file":   replaceDir,
	}
	for name, harm := range tests {
		t.Run(name, func(t *testing.T) {
			s, path := startSocket(t)
			old := dialSocket(t, path)
			if err := harm(filepath.Dir(path)); err != nil {
				t.Fatal(err)
			}
			if name == "the directory, for a file" {
				if err := s.check(); err == nil || s.condition(context.Background()) == nil {
					t.Errorf("check = %v, trouble = %v, want an error from both", err, s.condition(context.Background()))
				}
				if err := os.Remove(filepath.Dir(path)); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.check(); err != nil || s.condition(context.Background()) != nil {
				t.Fatalf("check = %v, trouble = %v", err, s.condition(context.Background()))
			}
			dialSocket(t, path)
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("socket mode = %v, %v, want 0600", info.Mode(), err)
			}
			if _, err := old.Write([]byte("x")); err != nil {
				t.Errorf("an existing connection was closed: %v", err)
			}
			if dir, err := os.Open(filepath.Dir(path)); err != nil || unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
				t.Errorf("the run directory is not locked against another daemon: %v", err)
			}
		})
	}
}

// TestRunDirectoryIsNeverShared checks that two daemons never share a run directory. In the test, the directory is
// removed while the first daemon runs, and the second daemon recreates it first.
func TestRunDirectoryIsNeverShared(t *testing.T) {
	s, path := startSocket(t)
	if err := os.RemoveAll(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}
	other, err := lockDir("run", filepath.Dir(path), 0o711)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := s.keep(ctx); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "in use by another daemon") {
		t.Errorf("keep = %v, want an in-use error", err)
	}
}

func removeAll(dir string, names ...string) error {
	for _, name := range names {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// replace replaces path with an empty file.
func replace(path string) error {
	if err := os.Remove(path); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
}

func replaceDir(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.WriteFile(dir, nil, 0o600)
}
