package volumes

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	continuity "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"
)

// What is copied into a volume goes into a directory there first, which gets another
// name once it is whole, and then to its place. So a copy that broke off is begun
// anew, one that was whole is completed, and nothing that is there is overwritten.
const (
	halfCopy  = ".muster-filling"
	wholeCopy = ".muster-filled"
)

// IsEmpty reports whether a volume is still to be filled: nothing is in it yet, or only a
// part of a copy has been put in its place. A subpath that is no directory is not.
func IsEmpty(dir string) (bool, error) {
	if exists(filepath.Join(dir, wholeCopy)) {
		return true, nil
	}
	f, err := os.OpenFile(dir, unix.O_DIRECTORY, 0)
	if errors.Is(err, unix.ENOTDIR) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	names, err := f.Readdirnames(2) // one more than a copy has
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return !slices.ContainsFunc(names, func(name string) bool { return name != halfCopy }), nil
}

// Fill gives the volume in a directory the owner, mode and content of another one,
// unless something is in it.
func (s *Store) Fill(dir, from string) error {
	_, err, _ := s.fills.Do(dir, func() (any, error) { return nil, confined(dir, from, s.dir, fill) })
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) {
		return fmt.Errorf("fill it with what is in the image, which volume-nocopy leaves out: %w", err)
	}
	if err != nil {
		return fmt.Errorf("fill it with what is in the image: %w", err)
	}
	return nil
}

func fill(dir, from string) error {
	if err := settle(dir); err != nil {
		return err
	}
	if empty, err := IsEmpty(dir); !empty || err != nil {
		return err
	}
	half := filepath.Join(dir, halfCopy)
	if err := os.RemoveAll(half); err != nil {
		return err
	}
	// Not every file system keeps every attribute.
	if err := continuity.CopyDir(half, from, continuity.WithAllowXAttrErrors()); err != nil {
		return err
	}
	if err := os.Rename(half, filepath.Join(dir, wholeCopy)); err != nil {
		return err
	}
	return settle(dir)
}

// settle puts a whole copy into its place.
func settle(dir string) error {
	whole := filepath.Join(dir, wholeCopy)
	info, err := os.Lstat(whole)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var owner unix.Stat_t
	if err := unix.Lstat(whole, &owner); err != nil {
		return err
	}
	if err := errors.Join(os.Chown(dir, int(owner.Uid), int(owner.Gid)), os.Chmod(dir, info.Mode())); err != nil {
		return err
	}
	entries, err := os.ReadDir(whole)
	if err != nil {
		return err
	}
	for _, e := range entries {
		to := filepath.Join(dir, e.Name())
		if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
			continue // somebody has put it there meanwhile
		}
		if err := os.Rename(filepath.Join(whole, e.Name()), to); err != nil {
			return err
		}
	}
	return os.RemoveAll(whole)
}

// confined calls f with two directories of this machine in a thread that sees nothing
// else of it. Other tasks may have the volume, and turn a directory into a link while
// something is copied there: it leads nowhere. room is a directory that is covered for
// that thread alone.
func confined(dir, from, room string, f func(dir, from string) error) error {
	return onThreadThatEnds(func() error {
		if err := enter(dir, from, room); err != nil {
			return err
		}
		return f("/to", "/from")
	})
}

// onThreadThatEnds calls f on a thread that nothing else is done on afterwards.
func onThreadThatEnds(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			// The first thread of a process stays to its end, and is what /proc/self tells
			// of. While it waits here, another one does it.
			defer runtime.UnlockOSThread()
			done <- onThreadThatEnds(f)
			return
		}
		done <- f() // never unlocked: the thread ends with what it sees
	}()
	return <-done
}

func enter(dir, from, room string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("unshare mounts: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("keep mounts to the thread: %w", err)
	}
	// What is in room is out of sight once it is covered.
	fds := make(map[string]int)
	for name, path := range map[string]string{"to": dir, "from": from} {
		fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: path, Err: err}
		}
		defer unix.Close(fd)
		fds[name] = fd
	}
	if err := unix.Mount("tmpfs", room, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "size=64k,mode=0700"); err != nil {
		return fmt.Errorf("cover %s: %w", room, err)
	}
	for name, fd := range fds {
		at := filepath.Join(room, name)
		if err := os.Mkdir(at, 0o700); err != nil {
			return err
		}
		if err := unix.Mount(fmt.Sprintf("/proc/thread-self/fd/%d", fd), at, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("show %s to the thread: %w", name, err)
		}
	}
	if err := errors.Join(unix.Chroot(room), unix.Chdir("/")); err != nil {
		return fmt.Errorf("confine the thread: %w", err)
	}
	return nil
}
