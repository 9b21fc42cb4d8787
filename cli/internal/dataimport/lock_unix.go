//go:build unix

package dataimport

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// isLocked reports whether another process has a record lock on f, as SQLite and InnoDB do, or an exclusive flock, as
// bbolt does. Closing f releases the lock of the test.
func isLocked(f *os.File) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err == nil && lock.Type != unix.F_UNLCK {
		return true
	}
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}
