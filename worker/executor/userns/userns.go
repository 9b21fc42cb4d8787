// Package userns gives tasks user namespaces, each with a range of the node's user
// and group ids that no other task has.
//
// All that is known of a namespace is in its task's directory: a link that names the
// range, and a mount that keeps the namespace alive. So both outlive the daemon, and
// the range is free when the directory is gone.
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
	// size is how many users, and how many groups, a task has.
	size = spec.UsernsIDs
	// The ranges lie in a block that neither useradd nor systemd hands out:
	// https://systemd.io/UIDS-GIDS/.
	firstID, endID = 0x7000_0000, 0x7ffe_0000

	// Files in a task's directory. A link is written in one step, so it is never half there.
	rangeLink, namespaceFile = "userns-root", "userns"
)

// Namespace is the user namespace of a task.
type Namespace struct {
	// Root is the node's id of the namespace's user and group 0.
	Root uint32
	path string
}

// Pool hands out the ranges. The zero value is ready to use.
type Pool struct{ mu sync.Mutex }

// Ensure returns the namespace of the task with the directory dir, which lies beside
// those of all other tasks. If it has to be made, adopt is called with the path of a
// new network namespace, valid during the call: only in one that its user namespace
// owns can a container mount /sys or set sysctls.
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
		return unix.Mount(fmt.Sprintf("/proc/%d/ns/user", pid), ns.path, "", unix.MS_BIND, "") // last: it says that all is done
	})
	if err != nil {
		return nil, fmt.Errorf("make user namespace: %w", err)
	}
	return ns, nil
}

// withProcess calls f with a process in new user and network namespaces: a program
// with threads cannot make them for itself. Being traced, the process stops before its
// first instruction. containerd's helper for this makes the task's root the owner of
// the namespace; runc then cannot set ulimits on a node without CAP_SYS_RESOURCE.
func withProcess(root uint32, f func(pid int) error) error {
	runtime.LockOSThread() // tracing and Pdeathsig are tied to the thread
	defer runtime.UnlockOSThread()
	ids := []syscall.SysProcIDMap{{HostID: int(root), Size: size}}
	p, err := os.StartProcess("/proc/self/exe", []string{"muster-userns"}, &os.ProcAttr{Sys: &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
		Ptrace: true, Pdeathsig: unix.SIGKILL,
	}})
	if err != nil {
		return err
	}
	defer func() { _ = p.Release() }()
	return errors.Join(f(p.Pid), kill(p.Pid))
}

// kill ends a traced child and collects it, which may first report that it has stopped.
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

// claim returns the first id of the task's range, which it chooses if there is none.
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

// Root returns the node's id of a task's root: 0 if it has no user namespace.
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

// Release lets go of a task's namespace, if it has one, so that dir can be removed.
func Release(dir string) error {
	err := unix.Unmount(filepath.Join(dir, namespaceFile), unix.MNT_DETACH)
	if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("release user namespace: %w", err)
	}
	return nil
}
