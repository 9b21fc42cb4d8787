package nodes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/host/thread"
)

// hybridMount is where a host with cgroup v1 also mounts cgroup v2.
const hybridMount = "/sys/fs/cgroup/unified"

// useCrun implements Config.Crun. crun supports cgroup v1 or v2, but not controllers in both. On a hybrid host, the
// rack's daemons therefore share a private mount namespace that has only v1.
func (r *Rack) useCrun() error {
	test, ok := r.t.(testing.TB)
	if !ok || r.config.Disk > 0 {
		return errors.New("only a test's rack without disks can use crun")
	}
	r.crun = needs.Cached(test, "crun/bin/crun")
	if _, err := os.Stat(filepath.Join(hybridMount, "cgroup.controllers")); err != nil {
		return nil
	}
	var ns *os.File
	test.Cleanup(func() { _ = ns.Close() })
	r.mountNamespace = sync.OnceValues(func() (path string, err error) {
		ns, err = newMountNamespace()
		return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd()), err
	})
	return nil
}

func newMountNamespace() (ns *os.File, err error) {
	err = thread.Disposable(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("create a mount namespace: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("make the mounts private: %w", err)
		}
		if err := mountOnlyV1(); err != nil {
			return fmt.Errorf("mount cgroup v1: %w", err)
		}
		ns, err = os.Open("/proc/thread-self/ns/mnt")
		return err
	})
	return ns, err
}

// mountOnlyV1 moves the v1 hierarchies to a new tmpfs. Unmounting v2 is not enough, because crun would create files in
// its mount point.
func mountOnlyV1() error {
	roots, err := cgroupRoots()
	if err != nil {
		return err
	}
	trees := make(map[string]int)
	for _, root := range slices.DeleteFunc(roots, func(root string) bool { return root == hybridMount }) {
		tree, err := unix.OpenTree(unix.AT_FDCWD, root, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		if err != nil {
			return err
		}
		defer unix.Close(tree)
		trees[root] = tree
	}
	parent := filepath.Dir(hybridMount)
	if err := unix.Unmount(parent, unix.MNT_DETACH); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", parent, "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	for root, tree := range trees {
		if err := os.Mkdir(root, 0o755); err != nil {
			return err
		}
		if err := unix.MoveMount(tree, "", unix.AT_FDCWD, root, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return err
		}
	}
	return nil
}
