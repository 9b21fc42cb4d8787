package containerd

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
)

// shmPath is the mount point of shared memory in a container.
const shmPath = "/dev/shm"

// joinPeers puts a container into the namespaces of its peers. dir is the container's directory.
func joinPeers(s *specs.Spec, c Container, dir string) error {
	join := func(kind specs.LinuxNamespaceType, name string, p *Peer) {
		if at := slices.IndexFunc(s.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == kind }); at >= 0 && p != nil {
			s.Linux.Namespaces[at].Path = fmt.Sprintf("/proc/%d/ns/%s", p.Pid, name)
		}
	}
	join(specs.NetworkNamespace, "net", c.Network)
	join(specs.PIDNamespace, "pid", c.PID)
	join(specs.IPCNamespace, "ipc", c.IPC)
	if c.Network != nil { // drop the default net.* sysctls, because they would override the peer's settings
		own := c.Task.GetSpec().GetSysctls()
		maps.DeleteFunc(s.Linux.Sysctl, func(key, _ string) bool { return strings.HasPrefix(key, "net.") && own[key] == "" })
	}
	at := slices.IndexFunc(s.Mounts, func(m specs.Mount) bool { return m.Destination == shmPath && m.Source == "shm" })
	if c.IPC == nil || at < 0 {
		return nil
	}
	s.Mounts[at] = specs.Mount{Destination: shmPath, Type: "bind", Source: shmDir(dir), Options: []string{"bind", "rprivate"}}
	if err := mountShm(c.IPC.Pid, dir); err != nil {
		return fmt.Errorf("share %s of container %s: %w", shmPath, c.IPC.ID, err)
	}
	return nil
}

func shmDir(dir string) string { return filepath.Join(dir, "shm") }

// mountShm mounts the /dev/shm of the process pid into dir, a container's directory. The kernel allows a bind mount
// only from within the source's mount namespace, so a thread enters the process's namespace to clone the mount.
func mountShm(pid uint32, dir string) error {
	if err := errors.Join(unmountShm(dir), os.Mkdir(shmDir(dir), 0o700)); err != nil {
		return err
	}
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer ns.Close()
	tree := -1
	err = thread.Disposable(func() (err error) {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return err
		}
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS); err != nil {
			return err
		}
		tree, err = unix.OpenTree(unix.AT_FDCWD, shmPath, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
		return err
	})
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return unix.MoveMount(tree, "", unix.AT_FDCWD, shmDir(dir), unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// unmountShm undoes mountShm, if it was called. If the unmount fails, it returns an error and does not delete the
// peer's files.
func unmountShm(dir string) error {
	_ = unix.Unmount(shmDir(dir), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err := os.Remove(shmDir(dir)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
