// Package userns gives tasks user namespaces, each with an exclusive range of host user and group
// IDs.
//
// All state of a namespace is in its task's directory: a symlink that records the range, and a
// mount that keeps the namespace alive. Both outlive the daemon, and removing the directory frees
// the range.
package userns

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/proto/spec"
)

const (
	// size is the number of user IDs, and also of group IDs, in a task's range.
	size = spec.UsernsIDs
	// The ranges are in a block that neither useradd nor systemd allocates:
	// https://systemd.io/UIDS-GIDS/.
	firstID, endID = 0x7000_0000, 0x7ffe_0000

	// Files in a task's directory. The range is a symlink because symlinks are created atomically.
	rangeLink, namespaceFile = "userns-root", "userns"
)

// Namespace is the user namespace of a task.
type Namespace struct {
	// Root is the host ID of the namespace's user and group 0.
	Root uint32
	path string
}

// Pool allocates ID ranges. The zero value is ready to use.
type Pool struct{ mu sync.Mutex }

// Ensure returns the namespace of the task whose directory is dir. All task directories must have the same parent. If
// the namespace has to be created, Ensure calls adopt with the path of a new network namespace. That path is valid only
// during the call. Ensure creates both namespaces together, so that the user namespace owns the network namespace.
// Otherwise the container could not mount /sys or set sysctls. The file "ipc" next to that path is a new IPC namespace
// with the same owner.
func (p *Pool) Ensure(dir string, adopt func(netns string) error) (*Namespace, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	root, err := claim(dir)
	if err != nil {
		return nil, fmt.Errorf("choose ids for the user namespace: %w", err)
	}
	ns := &Namespace{Root: root, path: filepath.Join(dir, namespaceFile)}
	var stat unix.Statfs_t
	if unix.Statfs(ns.path, &stat) == nil && stat.Type == unix.NSFS_MAGIC {
		return ns, nil
	}
	err = withProcess(root, func(pid int) error {
		if err := adopt(fmt.Sprintf("/proc/%d/ns/net", pid)); err != nil {
			return err
		}
		if err := os.WriteFile(ns.path, nil, 0o600); err != nil {
			return err
		}
		return unix.Mount(fmt.Sprintf("/proc/%d/ns/user", pid), ns.path, "", unix.MS_BIND, "") // last, because this mount marks the namespace as complete
	})
	if err != nil {
		return nil, fmt.Errorf("create user namespace: %w", err)
	}
	return ns, nil
}

// withProcess starts a child in new user, network and IPC namespaces, and calls f with its PID. The multithreaded
// daemon cannot create these namespaces for itself. The child is traced, so it stops before its first instruction.
// containerd's helper is not used, because it makes the task's root the owner of the namespace. With that owner, runc
// cannot set ulimits on a node without CAP_SYS_RESOURCE.
func withProcess(root uint32, f func(pid int) error) error {
	runtime.LockOSThread() // tracing and Pdeathsig are tied to the thread
	defer runtime.UnlockOSThread()
	ids := []syscall.SysProcIDMap{{HostID: int(root), Size: size}}
	p, err := os.StartProcess("/proc/self/exe", []string{"muster-userns"}, &os.ProcAttr{Sys: &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET | unix.CLONE_NEWIPC, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
		Ptrace: true, Pdeathsig: unix.SIGKILL,
	}})
	if err != nil {
		return err
	}
	defer func() { _ = p.Release() }()
	return errors.Join(f(p.Pid), kill(p.Pid))
}

// kill kills and reaps a traced child. The child may first be reported as stopped.
func kill(pid int) error {
	err := unix.Kill(pid, unix.SIGKILL)
	for err == nil || errors.Is(err, unix.EINTR) {
		var status unix.WaitStatus
		if _, err = unix.Wait4(pid, &status, 0, nil); err == nil && !status.Stopped() {
			return nil
		}
	}
	return err
}

// claim returns the first ID of the task's range, allocating a range if necessary.
func claim(dir string) (uint32, error) {
	if root, err := Root(dir); root != 0 || err != nil {
		return root, err
	}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return 0, err
	}
	tasks, err := os.ReadDir(filepath.Dir(dir))
	if err != nil {
		return 0, err
	}
	taken := make(map[uint32]bool)
	for _, task := range tasks {
		root, err := Root(filepath.Join(filepath.Dir(dir), task.Name()))
		if err != nil {
			return 0, err
		}
		taken[root] = true
	}
	for root := uint32(firstID); root < endID; root += size {
		if !taken[root] {
			return root, os.Symlink(strconv.FormatUint(uint64(root), 10), filepath.Join(dir, rangeLink))
		}
	}
	return 0, fmt.Errorf("all %d ranges of this node are in use: %w", (endID-firstID)/size, errdefs.ErrResourceExhausted)
}

// Root returns the host ID of a task's root user, or 0 if the task has no user namespace.
func Root(dir string) (uint32, error) {
	text, err := os.Readlink(filepath.Join(dir, rangeLink))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	root, err := strconv.ParseUint(text, 10, 32)
	return uint32(root), err
}

// Release unmounts a task's namespace, if it has one, so that dir can be removed.
func Release(dir string) error {
	err := unix.Unmount(filepath.Join(dir, namespaceFile), unix.MNT_DETACH)
	if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("release user namespace: %w", err)
	}
	return nil
}
