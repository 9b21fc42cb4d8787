package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
)

// socketCheckPeriod is how often the daemon checks that its socket still exists.
const socketCheckPeriod = time.Second

// runDirMode lets any user reach a socket in the run directory. The socket's own mode decides who may open it.
const runDirMode = 0o711

// socket is a listener for local clients. If the run directory is emptied or removed, it recreates
// the socket and reacquires the directory lock.
type socket struct {
	path string
	// parked is an optional path. Close moves the socket file there, and the next daemon moves it back.
	// In between, clients fail immediately instead of waiting on the listener, which the logger keeps open.
	parked string
	access socketAccess
	log    *slog.Logger

	mu       sync.Mutex
	dir      *os.File // the locked run directory; nil for docker.sock, which relies on the main socket's lock
	l        *net.UnixListener
	fileInfo os.FileInfo // identifies the socket file that was created for l
	closed   bool
	lost     error // why the socket could not be recreated
}

var _ net.Listener = (*socket)(nil)

// listen locks the socket's directory and listens in it.
func listen(path string, access socketAccess, log *slog.Logger) (*socket, error) {
	dir, err := lockRunDir(filepath.Dir(path), access)
	if err != nil {
		return nil, err
	}
	s := &socket{path: path, access: access, log: log, dir: dir}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return s, nil
}

func lockRunDir(path string, access socketAccess) (*os.File, error) {
	dir, err := lockDir("run", path, runDirMode)
	if err != nil {
		return nil, err
	}
	if err := access.openDir(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("open the run directory to --group: %w", err), dir.Close())
	}
	return dir, nil
}

// open creates a new listener. Existing connections stay open.
func (s *socket) open() error {
	// The run directory is locked, so an existing socket is stale.
	if err := os.Remove(s.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the old socket: %w", err)
	}
	if s.parked != "" {
		_ = os.Remove(s.parked) // rarely exists
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: s.path, Net: "unix"})
	if err != nil {
		return fmt.Errorf("listen on the client socket: %w", err)
	}
	l.SetUnlinkOnClose(false) // by the time l is closed, the path may belong to another socket
	err = s.access.apply(s.path)
	info, errStat := os.Stat(s.path)
	if err := errors.Join(err, errStat); err != nil {
		return errors.Join(err, l.Close())
	}
	if s.l != nil {
		_ = s.l.Close()
	}
	s.l, s.fileInfo = l, info
	return nil
}

// keep recreates this socket and the other given sockets whenever they go missing, until ctx is done.
// It fails if another daemon has taken over the run directory.
func (s *socket) keep(ctx context.Context, others ...*socket) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait.UntilTick(socketCheckPeriod)):
		}
		if err := s.check(); errdefs.IsFailedPrecondition(err) {
			return err
		} else if err != nil {
			continue
		}
		for _, other := range others {
			_ = other.check() // logged and retried
		}
	}
}

// check recreates the directory and the socket if they were removed or replaced. It returns
// ErrFailedPrecondition if another daemon has locked the directory.
func (s *socket) check() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || isSameFile(s.path, s.fileInfo) {
		return nil
	}
	before := s.lost
	s.lost = s.recreate()
	switch {
	case s.lost == nil:
		s.log.Warn("the run directory was emptied: recreated the socket", "socket", s.path)
	case before == nil:
		s.log.Warn("the run directory was emptied, and the socket cannot be recreated: will retry", "err", s.lost)
	}
	return s.lost
}

func (s *socket) recreate() error {
	if s.dir == nil {
		return s.open()
	}
	dirInfo, err := s.dir.Stat()
	if err != nil {
		return err
	}
	if !isSameFile(filepath.Dir(s.path), dirInfo) {
		dir, err := lockRunDir(filepath.Dir(s.path), s.access)
		if err != nil {
			return err
		}
		_ = s.dir.Close()
		s.dir = dir
	}
	return s.open()
}

// isSameFile reports whether path still refers to the file with the given info.
func isSameFile(path string, original os.FileInfo) bool {
	now, err := os.Stat(path)
	return err == nil && os.SameFile(now, original)
}

// condition returns the error that keeps clients from reaching the daemon, or nil.
func (s *socket) condition(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lost
}

// Accept implements net.Listener.
func (s *socket) Accept() (net.Conn, error) {
	for {
		l := s.current()
		conn, err := l.Accept()
		if err == nil || l == s.current() {
			return conn, err
		}
	}
}

func (s *socket) current() *net.UnixListener {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.l
}

// Addr implements net.Listener.
func (s *socket) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

// Close implements net.Listener. It removes or parks the socket. The run directory stays locked.
func (s *socket) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	switch {
	case !isSameFile(s.path, s.fileInfo):
	case s.parked != "":
		_ = os.Rename(s.path, s.parked)
	default:
		_ = os.Remove(s.path)
	}
	return s.l.Close()
}

// release unlocks the run directory. Call it after Close.
func (s *socket) release() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dir.Close()
}
