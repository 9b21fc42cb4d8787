package files

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mount mounts the tmpfs unless it is already mounted.
func (s *Store) mount() error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("create secrets directory: %w", err)
	}
	if mounted, err := s.mounted(); mounted || err != nil {
		return err
	}
	// Do not set noexec: in a user namespace, the bind mount of a script would inherit it.
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	err := unix.Mount("tmpfs", s.dir, "tmpfs", flags, "mode=0700,noswap")
	if errors.Is(err, unix.EINVAL) { // before Linux 6.4
		err = unix.Mount("tmpfs", s.dir, "tmpfs", flags, "mode=0700")
	}
	if err != nil {
		return fmt.Errorf("mount a tmpfs for secrets: %w", err)
	}
	return nil
}

// mounted reports whether dir is a mount point.
func (s *Store) mounted() (bool, error) {
	var own, above unix.Stat_t
	if err := errors.Join(unix.Stat(s.dir, &own), unix.Stat(filepath.Dir(s.dir), &above)); err != nil {
		return false, fmt.Errorf("stat secrets directory: %w", err)
	}
	return own.Dev != above.Dev, nil
}

// unmount unmounts the now empty tmpfs, if it is mounted. The unmount is lazy, so that a process
// with open files there cannot block a task from stopping.
func (s *Store) unmount() error {
	err := unix.Unmount(s.dir, unix.MNT_DETACH)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount the secrets tmpfs: %w", err)
	}
	return nil
}

// isLinked reports whether a file has more than one hard link.
func isLinked(path string) (bool, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return st.Nlink > 1, err
}
