package volumes

import (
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

// isMounted reports whether something is mounted at a path. A look at the path itself
// could wait for a server that is gone.
func isMounted(path string) (bool, error) {
	above, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return false, err
	}
	found, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(filepath.Join(above, filepath.Base(path))))
	return len(found) > 0, err
}

// unmount ends all that is mounted at a path, if anything is. Whoever has it still
// keeps it, and a server that is gone holds up nobody.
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

// removeEmpty removes what something was mounted at, and never what is in it.
func removeEmpty(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// part mounts a part of what is in the directory root at a path of its own and returns
// that. Whatever links a container has put there, nothing outside of root is reached,
// also while it changes them.
func part(root, subpath, at string) (string, error) {
	if there, err := isMounted(at); there || err != nil {
		return at, err
	}
	dir, err := os.OpenFile(root, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	fd, err := unix.Openat2(int(dir.Fd()), subpath, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return "", fmt.Errorf("subpath %s: %w", subpath, err)
	}
	found := os.NewFile(uintptr(fd), subpath)
	defer found.Close()
	info, err := found.Stat()
	if err != nil {
		return "", err
	}
	// A directory can be mounted only at one, and a file at a file.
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
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", fd), at, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return "", fmt.Errorf("mount subpath %s: %w", subpath, err)
	}
	return at, nil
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
		err = errno // the words around it have the options, and those may have a password
	}
	if err != nil {
		return fmt.Errorf("mount %s of type %s: %w", m.Source, m.Type, err)
	}
	return nil
}

// device is what the options type, device and o of a volume mean. The kernel takes the
// address of a server, not its name; lookup finds it.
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
		return m, fmt.Errorf("device %s: which server? Use device=HOST:/PATH, or addr=HOST in the option o", m.Source)
	}
	addr, err := lookup(host)
	if err != nil {
		return m, fmt.Errorf("find the server of device %s: %w", m.Source, err)
	}
	m.Options = append(m.Options, "addr="+addr)
	return m, nil
}
