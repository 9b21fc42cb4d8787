package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// isMounted reports whether a path is a mount point. It does not stat the path, which could hang on
// an unreachable server.
func isMounted(path string) (bool, error) {
	above, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return false, err
	}
	found, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(filepath.Join(above, filepath.Base(path))))
	return len(found) > 0, err
}

// unmount lazily unmounts everything mounted at a path, if anything. Existing users keep their
// access, and an unreachable server does not block the call.
func unmount(path string) error {
	for {
		err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
			return nil
		}
		if err != nil {
			return &os.PathError{Op: "unmount", Path: path, Err: err}
		}
	}
}

// removeEmpty removes a mount point, but never its content.
func removeEmpty(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Subpath mounts a subpath of dir for a task's mount number n, and returns the mount point. It creates the subpath as a
// directory if necessary. The mount lasts until [Store.Release].
func Subpath(s *Store, taskID string, n int, dir, subpath string) (string, error) {
	at := s.mountDir(taskID, n)
	if err := cmp.Or(os.MkdirAll(at, 0o700), createSubpath(dir, subpath)); err != nil {
		return "", err
	}
	return mountSubpath(dir, subpath, filepath.Join(at, partPath))
}

// createSubpath creates a missing subpath of dir as a directory. As in Kubernetes, the new directory gets the
// permissions of dir.
func createSubpath(dir, subpath string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if _, err := root.Lstat(subpath); !errors.Is(err, fs.ErrNotExist) {
		return nil // mountSubpath reports any other problem
	}
	top, err := root.Stat(".")
	if err == nil {
		err = cmp.Or(root.MkdirAll(subpath, 0o755), root.Chmod(subpath, top.Mode()))
	}
	if err != nil {
		return fmt.Errorf("create subpath %s: %w", subpath, err)
	}
	return nil
}

// mountSubpath bind-mounts a subpath of root on the given mount point, and returns that mount point. Symlinks created
// by a container cannot escape root, even if they change concurrently. An existing mount is kept, unless another file
// has replaced the subpath.
func mountSubpath(root, subpath, at string) (string, error) {
	mounted, err := isMounted(at)
	if err != nil {
		return "", err
	}
	found, err := openSubpath(root, subpath)
	if mounted && errors.Is(err, fs.ErrNotExist) {
		return at, nil
	}
	if err != nil {
		return "", err
	}
	defer found.Close()
	info, err := found.Stat()
	if err != nil {
		return "", err
	}
	if mounted {
		if old, err := os.Stat(at); err == nil && os.SameFile(old, info) {
			return at, nil
		}
		if err := unmount(at); err != nil {
			return "", err
		}
	}
	// Recreate the mount point with the source's type. A directory can be mounted only on a directory, and a file only
	// on a file.
	if err := removeEmpty(at); err != nil {
		return "", err
	}
	if info.IsDir() {
		err = os.Mkdir(at, 0o700)
	} else {
		err = os.WriteFile(at, nil, 0o600)
	}
	if err != nil {
		return "", err
	}
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", found.Fd()), at, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return "", fmt.Errorf("mount subpath %s: %w", subpath, err)
	}
	return at, nil
}

func openSubpath(root, subpath string) (*os.File, error) {
	dir, err := os.OpenFile(root, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	fd, err := unix.Openat2(int(dir.Fd()), subpath, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return nil, fmt.Errorf("subpath %s: %w", subpath, err)
	}
	return os.NewFile(uintptr(fd), subpath), nil
}

func (linux) Mount(ctx context.Context, options map[string]string, at string) error {
	m, err := device(options, func(host string) (string, error) {
		addrs, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return "", err
		}
		return addrs[0], nil
	})
	if err != nil {
		return err
	}
	err = m.Mount(at)
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		// Keep only the errno, because the full message includes the mount options, which may contain a password.
		err = errno
	}
	if err != nil {
		return fmt.Errorf("mount %s of type %s: %w", m.Source, m.Type, err)
	}
	return nil
}

// device converts the volume options type, device and o to a mount. The kernel needs a server's address rather than its
// name, so the lookup callback resolves the name.
func device(options map[string]string, lookup func(host string) (string, error)) (mount.Mount, error) {
	m := mount.Mount{Type: options["type"], Source: options["device"]}
	if o := options["o"]; o != "" {
		m.Options = strings.Split(o, ",")
	}
	host := ""
	switch m.Type {
	case "nfs", "nfs4":
		host, _, _ = strings.Cut(m.Source, ":/")
	case "cifs", "smb3":
		host, _, _ = strings.Cut(strings.TrimPrefix(m.Source, "//"), "/")
	default:
		return m, nil
	}
	m.Options = slices.DeleteFunc(m.Options, func(o string) bool {
		named, is := strings.CutPrefix(o, "addr=")
		if is {
			host = named
		}
		return is
	})
	host = strings.Trim(host, "[]")
	if host == "" {
		return m, fmt.Errorf("device %s: no server specified: use device=HOST:/PATH, or o=addr=HOST", m.Source)
	}
	addr, err := lookup(host)
	if err != nil {
		return m, fmt.Errorf("resolve the server of device %s: %w", m.Source, err)
	}
	m.Options = append(m.Options, "addr="+addr)
	return m, nil
}
