package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
)

// lockTimeout is how long a daemon that was just killed may take to exit.
const lockTimeout = time.Second

// lock locks f, waiting up to lockTimeout for the current holder to exit.
func lock(f *os.File) error {
	for start := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil || time.Since(start) > lockTimeout {
			return err
		}
	}
}

// lockDir creates a directory and locks it against other daemons. kind names the directory's flag, as in --state-dir.
// The lock lasts until the returned file is closed or this process exits for any reason. The directory itself is
// locked, because a lock file inside it could be removed. lockDir returns ErrFailedPrecondition if another daemon holds
// the lock.
func lockDir(kind, dir string, mode os.FileMode) (*os.File, error) {
	if err := os.MkdirAll(dir, mode); err != nil {
		return nil, fmt.Errorf("create %s directory: %w", kind, err)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("lock %s directory: %w", kind, err)
	}
	note := filepath.Join(dir, "daemon.pid")
	if err := lock(f); err != nil {
		_ = f.Close()
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %s directory %s: %w", kind, dir, err)
		}
		holder, _ := os.ReadFile(note)
		if len(holder) == 0 {
			holder = []byte("unknown")
		}
		return nil, fmt.Errorf("the %s directory %s is in use by another daemon (process %s): stop it, or use a different --%s-dir: %w",
			kind, dir, holder, kind, errdefs.ErrFailedPrecondition)
	}
	if err := os.WriteFile(note, fmt.Append(nil, os.Getpid()), 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s directory: %w", kind, err), f.Close())
	}
	return f, nil
}
