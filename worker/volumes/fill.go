package volumes

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	continuity "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
	"github.com/muster/muster/internal/treesync"
	"github.com/muster/muster/proto/volume"
)

// Content is first copied to a temporary directory in the volume. That directory is renamed once
// the copy is on disk, and its entries are then moved into place. An interrupted copy is therefore
// restarted, an interrupted move is finished, and existing files are never overwritten.
const (
	halfCopy     = ".muster-filling"
	completeCopy = ".muster-filled"
)

// IsEmpty reports whether a volume still needs to be filled: it is empty, or a copy has been only
// partly moved into place. It returns false for a subpath that is not a directory.
func IsEmpty(dir string) (bool, error) {
	if exists(filepath.Join(dir, completeCopy)) {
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
	names, err := f.Readdirnames(2) // two names suffice, because at most one of them is halfCopy
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return !slices.ContainsFunc(names, func(name string) bool { return name != halfCopy }), nil
}

// Fill copies the owner, mode and content of the source directory to the volume in dir, unless the volume already has
// content. A foreign directory keeps its owner and mode; see [IsForeign].
func (s *Store) Fill(dir, from string) error {
	keepOwner := IsForeign(s, dir)
	_, err, _ := s.fills.Do(dir, func() (any, error) {
		return nil, confined(dir, from, s.dir, func(dir, from string) error { return fill(dir, from, keepOwner) })
	})
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) {
		return fmt.Errorf("populate it from the image (volume-nocopy skips this): %w", err)
	}
	if err != nil {
		return fmt.Errorf("populate it from the image: %w", err)
	}
	return nil
}

// IsForeign reports whether a path that [Store.Volume] returned is on a file server, on a device or in another directory
// of the node. The store did not create such a directory.
func IsForeign(s *Store, dir string) bool {
	at := filepath.Dir(dir)
	v := directory(at)
	if filepath.Base(dir) == partPath {
		name, _ := os.ReadFile(filepath.Join(at, nameFile)) // an anonymous volume has no name, and is not foreign
		v = s.named(string(name))
	}
	stored, err := v.spec()
	return err == nil && volume.IsExternal(stored) && stored.GetOptions()["type"] != "tmpfs"
}

func fill(dir, from string, keepOwner bool) error {
	if err := moveIntoPlace(dir, keepOwner); err != nil {
		return err
	}
	if empty, err := IsEmpty(dir); !empty || err != nil {
		return err
	}
	half := filepath.Join(dir, halfCopy)
	if err := os.RemoveAll(half); err != nil {
		return err
	}
	// Ignore errors from copying extended attributes, because not every file system supports every attribute.
	if err := continuity.CopyDir(half, from, continuity.WithAllowXAttrErrors()); err != nil {
		return err
	}
	if err := treesync.All(half); err != nil {
		return err
	}
	if err := os.Rename(half, filepath.Join(dir, completeCopy)); err != nil {
		return err
	}
	return moveIntoPlace(dir, keepOwner)
}

// moveIntoPlace moves a complete copy into place.
func moveIntoPlace(dir string, keepOwner bool) error {
	completeDir := filepath.Join(dir, completeCopy)
	info, err := os.Lstat(completeDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && !keepOwner {
		if err := errors.Join(os.Chown(dir, int(owner.Uid), int(owner.Gid)), os.Chmod(dir, info.Mode())); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(completeDir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		to := filepath.Join(dir, e.Name())
		if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
			continue // created in the meantime
		}
		if err := os.Rename(filepath.Join(completeDir, e.Name()), to); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(completeDir); err != nil {
		return err
	}
	return treesync.Files(dir)
}

// confined calls f with two host directories. f runs on a thread that can access only these directories. Another task
// that uses the volume could replace a directory with a symlink during the copy, and that link must not lead to host
// files. The parameter "scratch" is a directory to use as a mount point. That mount is visible only to the thread.
func confined(dir, from, scratch string, f func(dir, from string) error) error {
	return thread.Disposable(func() error {
		if err := enter(dir, from, scratch); err != nil {
			return err
		}
		return f("/to", "/from")
	})
}

func enter(dir, from, scratch string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("unshare mounts: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("stop mount propagation from the thread: %w", err)
	}
	// Open the directories first, because the mount on the scratch directory hides all paths below it.
	fds := make(map[string]int)
	for name, path := range map[string]string{"to": dir, "from": from} {
		fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: path, Err: err}
		}
		defer unix.Close(fd)
		fds[name] = fd
	}
	if err := unix.Mount("tmpfs", scratch, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "size=64k,mode=0700"); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", scratch, err)
	}
	for name, fd := range fds {
		at := filepath.Join(scratch, name)
		if err := os.Mkdir(at, 0o700); err != nil {
			return err
		}
		if err := unix.Mount(fmt.Sprintf("/proc/thread-self/fd/%d", fd), at, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("bind-mount %s for the thread: %w", name, err)
		}
	}
	if err := errors.Join(unix.Chroot(scratch), unix.Chdir("/")); err != nil {
		return fmt.Errorf("confine the thread: %w", err)
	}
	return nil
}
