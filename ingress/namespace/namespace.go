// Package namespace creates and deletes the network namespaces of tasks, and runs code inside them.
package namespace

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"
)

// timeWait is the sysctl that limits the number of TIME_WAIT sockets. It is set to zero for tasks. A client may reuse a
// source port within a minute to connect through a different node. If the first connection left a TIME_WAIT socket,
// that socket would reject the second connection, because their TCP timestamps come from different clocks. The client
// would then get no response for a second or more. This affected 3% of connections for a client that sent 2,000
// requests per second to three nodes. TIME_WAIT protects against late packets, but the nodes' connection tracking
// already filters those.
const timeWait = "/proc/sys/net/ipv4/tcp_max_tw_buckets"

// Create creates a network namespace and bind-mounts it at path, creating the directory if
// necessary. It does nothing if path is already a network namespace.
func Create(path string) error {
	if Is(path) {
		return nil
	}
	return keep(path, func() error { return os.NewSyscallError("unshare", unix.Unshare(unix.CLONE_NEWNET)) })
}

// Adopt is like Create, but uses the existing network namespace at the path given as from. It replaces any namespace at
// path.
func Adopt(path, from string) error {
	if err := Delete(path); err != nil {
		return err
	}
	return keep(path, func() error { return join(from) })
}

// keep calls enter to move a thread into a network namespace, configures that namespace and
// bind-mounts it at path.
func keep(path string, enter func() error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o711); err != nil {
		return fmt.Errorf("create network namespace: %w", err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o444)
	if err != nil {
		return fmt.Errorf("create network namespace: %w", err)
	}
	f.Close()
	err = onThread(func() error {
		if err := enter(); err != nil {
			return err
		}
		if err := os.WriteFile(timeWait, []byte("0"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("set sysctl: %w", err)
		}
		if err := unix.Mount(ofThread(), path, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount: %w", err)
		}
		return nil
	})
	if err != nil {
		os.Remove(path)
		return fmt.Errorf("create network namespace %s: %w", path, err)
	}
	return nil
}

// Delete unmounts the network namespace at path, if there is one. The kernel destroys the namespace when its last
// process and last socket are gone.
func Delete(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete network namespace %s: unmount: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("delete network namespace: %w", err)
	}
	return nil
}

// Is reports whether path is a network namespace, not just a file.
func Is(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Type == unix.NSFS_MAGIC
}

// In calls f on a thread that is in the network namespace at path. The sockets that f opens stay in
// that namespace. An empty path means the process's namespace.
func In(path string, f func() error) error {
	if path == "" {
		return f()
	}
	return Visit(func(enter func(path string) error) error {
		if err := enter(path); err != nil {
			return err
		}
		return f()
	})
}

// Visit calls f on a dedicated thread. Each call of enter moves that thread into another network namespace. Use Visit
// for many namespaces, because a new thread costs more than entering a namespace.
func Visit(f func(enter func(path string) error) error) error {
	return onThread(func() error { return f(join) })
}

// join moves the calling thread into the network namespace at path.
func join(path string) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open network namespace: %w", &os.PathError{Op: "open", Path: path, Err: err})
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter network namespace %s: %w", path, err)
	}
	return nil
}

// onThread calls f, which may switch network namespaces, on a dedicated thread. If the thread
// cannot return to its original namespace, it exits with its goroutine.
func onThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := os.Open(ofThread())
		if err != nil {
			runtime.UnlockOSThread()
			done <- err
			return
		}
		defer home.Close()
		err = f()
		if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

func ofThread() string { return fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()) }
