package containerd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/userns"
)

const defaultShmBytes = 64 << 20

// sandbox is the directory with the namespaces and the shared memory of a pod. They are mounts, so they outlive the
// pod's containers and the daemon. It is also the directory of the pod volumes, whose names have no dot: host users
// cannot enter it, and Release unmounts its entries, even after a downgrade.
type sandbox string

func (x *Executor) sandboxOf(containerID string) sandbox {
	return sandbox(filepath.Join(x.taskDir(pod.TaskID(containerID)), podVolumesDir))
}

func (s sandbox) ipc() string { return filepath.Join(string(s), ".ipc") }
func (s sandbox) pid() string { return filepath.Join(string(s), ".pid") }
func (s sandbox) shm() string { return filepath.Join(string(s), ".shm") }

// joinSandbox makes a container use its pod's namespaces and shared memory, except where it uses the host's. Call it
// after [userns.Namespace.Apply], because older kernels cannot idmap the shared memory.
func (x *Executor) joinSandbox(ctx context.Context, t *clusterpb.Task, users *userns.Namespace, ociSpec *specs.Spec) (err error) {
	s := x.sandboxOf(t.GetId())
	if err := x.sandboxes.Lock(ctx, string(s)); err != nil {
		return err
	}
	defer x.sandboxes.Unlock(string(s))
	sharesIPC := pod.IsKubernetes(t.GetSpec())
	for i, ns := range ociSpec.Linux.Namespaces {
		switch {
		case ns.Type == specs.PIDNamespace && t.GetSpec().GetShareProcesses():
			ociSpec.Linux.Namespaces[i].Path = s.pid() // see ensurePause
		case ns.Type == specs.IPCNamespace && sharesIPC:
			if ociSpec.Linux.Namespaces[i].Path, err = s.ensureIPC(users); err != nil {
				return fmt.Errorf("create the pod's IPC namespace: %w", err)
			}
		}
	}
	for i, m := range ociSpec.Mounts {
		if sharesIPC && m.Destination == shmPath && m.Source == "shm" {
			if err := s.ensureShm(users, cmp.Or(t.GetSpec().GetShmBytes(), defaultShmBytes)); err != nil {
				return fmt.Errorf("create the pod's /dev/shm: %w", err)
			}
			ociSpec.Mounts[i] = specs.Mount{Destination: m.Destination, Type: "bind", Source: s.shm(), Options: []string{"rbind", "rprivate"}}
		}
	}
	return nil
}

// ensureIPC returns the path of the pod's IPC namespace.
func (s sandbox) ensureIPC(users *userns.Namespace) (string, error) {
	switch {
	case isNamespace(s.ipc()):
		return s.ipc(), nil
	case users != nil: // an earlier release created the user namespace, without an IPC namespace
		return "", nil
	}
	return s.ipc(), thread.Disposable(func() error {
		if err := unix.Unshare(unix.CLONE_NEWIPC); err != nil {
			return err
		}
		return s.pinIPC("/proc/thread-self/ns/ipc")
	})
}

// pinIPC makes the IPC namespace at source the pod's. It replaces any that an interrupted preparation has left.
func (s sandbox) pinIPC(source string) error {
	if err := mount.UnmountAll(s.ipc(), unix.MNT_DETACH); err != nil {
		return err
	}
	if err := s.createFile(s.ipc()); err != nil {
		return err
	}
	return unix.Mount(source, s.ipc(), "", unix.MS_BIND, "")
}

func (s sandbox) ensureShm(users *userns.Namespace, size int64) error {
	if err := os.MkdirAll(s.shm(), 0o700); err != nil {
		return err
	}
	if mounted, err := mountinfo.Mounted(s.shm()); mounted || err != nil {
		return err
	}
	options := fmt.Sprintf("mode=1777,size=%d", size)
	if users != nil {
		options += fmt.Sprintf(",uid=%d,gid=%[1]d", users.Root)
	}
	return unix.Mount("shm", s.shm(), "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, options)
}

// createFile creates or empties a file in the sandbox.
func (s sandbox) createFile(path string) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
}

func isNamespace(path string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(path, &stat) == nil && stat.Type == unix.NSFS_MAGIC
}
