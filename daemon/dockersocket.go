package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"syscall"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
)

// A container that bind-mounts docker.sock holds the socket's inode, and a new listener cannot be bound to an existing
// inode. The container outlives the daemon, so the listener must outlive the daemon too. The logger process keeps the
// listener open, and the next daemon takes the listener over from the logger. See gateway/docker/DESIGN.md.

// listenDocker opens the socket of the Engine API. The run directory must be locked.
func listenDocker(ctx context.Context, cfg Config, access socketAccess, log *slog.Logger) (*socket, error) {
	logger, err := newLogger(cfg, nil, log)
	if err != nil {
		return nil, err
	}
	s := &socket{path: cfg.dockerSocket(), parked: cfg.dockerSocket() + ".parked", access: access, log: log}
	file, err := logger.Held()
	if err == nil {
		err = errors.Join(s.resume(ctx, file), file.Close())
	}
	if err != nil {
		log.DebugContext(ctx, "no socket inherited from a previous daemon", "socket", s.path, "err", err)
		if err := s.open(); err != nil {
			return nil, err
		}
	}
	if cfg.Docker.Link != "" {
		if err := linkSocket(ctx, s.path, cfg.Docker.Link); err != nil {
			return nil, errors.Join(fmt.Errorf("--docker-socket %s: %w", cfg.Docker.Link, err), s.Close())
		}
	}
	return s, nil
}

// resume reuses an inherited file if that file is an earlier daemon's listener for the same path.
func (s *socket) resume(ctx context.Context, inherited *os.File) error {
	name, _ := unix.Getsockname(int(inherited.Fd())) // nil if it is not a socket
	if addr, ok := name.(*unix.SockaddrUnix); !ok || addr.Name != s.path {
		return errors.New("the inherited file descriptor is not this socket")
	}
	// Move the socket file back to s.path. If the previous daemon crashed, the file is already there, so s.parked does
	// not exist.
	if err := os.Rename(s.parked, s.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if hasNoListener(ctx, s.path) {
		return errors.New("the inherited socket has been removed")
	}
	if err := s.access.apply(s.path); err != nil {
		return err
	}
	info, err := os.Stat(s.path)
	if err != nil {
		return err
	}
	l, err := net.FileListener(inherited)
	s.l, _ = l.(*net.UnixListener)
	s.fileInfo = info
	return err
}

// file returns a duplicate of the listener for a child process to keep open. Unlike UnixListener.File, this method does
// not switch the listener to blocking mode when the child starts.
func (s *socket) file() (*os.File, error) {
	raw, err := s.current().SyscallConn()
	if err != nil {
		return nil, err
	}
	var copied int
	controlErr := raw.Control(func(fd uintptr) { copied, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(controlErr, err); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(copied), s.path), nil
}

// linkSocket creates link as a symbolic link to the socket at path. If the link's path already exists, it is replaced
// only if it is a dangling link or a socket without a listener.
func linkSocket(ctx context.Context, path, link string) error {
	switch info, err := os.Stat(link); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case isSameFile(path, info):
		return nil
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("it exists and is not a socket: remove it, or choose another path: %w", errdefs.ErrFailedPrecondition)
	case !hasNoListener(ctx, link):
		return fmt.Errorf(`another daemon is listening on it: stop it ("systemctl disable --now docker.socket docker"), or choose another path: %w`,
			errdefs.ErrFailedPrecondition)
	}
	if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(path, link)
}

// hasNoListener reports whether path definitely has no listener.
func hasNoListener(ctx context.Context, path string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path) // does not wait for Accept
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)
}
