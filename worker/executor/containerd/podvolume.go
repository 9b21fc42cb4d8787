package containerd

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/volumes"
)

// podVolumesDir is the subdirectory of a task's directory that contains its pod volumes.
const podVolumesDir = "volumes"

// podMount returns the source path of a container's mount number n, which mounts a pod volume.
func (x *Executor) podMount(ctx context.Context, t *clusterpb.Task, n int, m *clusterpb.PodMount) (string, error) {
	dir, err := podVolume(x.taskDir(pod.TaskID(t.GetId())), m.GetName())
	if err == nil && m.GetMemory() {
		err = mountMemory(dir, m.GetSizeBytes(), pod.IsKubernetes(t.GetSpec()))
	}
	if err == nil && t.GetSpec().FsGroup != nil {
		err = x.shareOnce(ctx, t, dir)
	}
	if err != nil || m.GetSubpath() == "" {
		return dir, err
	}
	return volumes.Subpath(x.cfg.Volumes, t.GetId(), n, dir, m.GetSubpath())
}

// podVolume creates a directory shared by a task's containers and returns its path. The containers may run as any user,
// so the directory is open to all users. Its parent directory keeps host users out.
func podVolume(taskDir, name string) (string, error) {
	if err := os.MkdirAll(taskDir, 0o711); err != nil {
		return "", err
	}
	dir := filepath.Join(taskDir, podVolumesDir, name)
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return "", err
	}
	if exists(dir) {
		return dir, nil // keep any mode set by an init container
	}
	half, err := os.MkdirTemp(filepath.Dir(dir), ".half")
	if err != nil {
		return "", err
	}
	if err := os.Chmod(half, 0o777); err != nil {
		return "", err
	}
	return dir, os.Rename(half, dir)
}

// mountMemory mounts a tmpfs on a pod volume, unless a tmpfs is already mounted there. A size of 0 selects half of the
// node's memory.
func mountMemory(dir string, size int64, sticky bool) error {
	if mounted, err := mountinfo.Mounted(dir); mounted || err != nil {
		return err
	}
	options := "mode=0777"
	if sticky {
		options = "mode=1777"
	}
	if size > 0 {
		options += fmt.Sprintf(",size=%d", size)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount a tmpfs: %w", err)
	}
	return nil
}

// unmountPodVolumes unmounts a task's in-memory pod volumes and the mounts of its sandbox.
func unmountPodVolumes(taskDir string) error {
	entries, _ := os.ReadDir(filepath.Join(taskDir, podVolumesDir)) // most tasks have none
	for _, e := range entries {
		if err := mount.UnmountAll(filepath.Join(taskDir, podVolumesDir, e.Name()), unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmount pod volume %s: %w", e.Name(), err)
		}
	}
	return nil
}

// shareVolumes makes a container's writable volumes accessible to the task's file system group (fsGroup). As in
// Kubernetes, it skips data that the node does not own, such as data on a file server, but not a local
// PersistentVolume.
func (x *Executor) shareVolumes(ctx context.Context, t *clusterpb.Task, list []resolvedMount) error {
	store := x.cfg.Volumes
	for _, m := range list {
		if t.GetSpec().FsGroup == nil || m.GetVolume() == nil || m.GetReadOnly() {
			continue
		}
		if _, stored := volumes.Locate(store, m.GetVolume().GetVolume()); volumes.IsForeign(store, m.at) && stored.GetLabels()[kubename.LocalLabel] == "" {
			continue
		}
		if err := x.shareOnce(ctx, t, m.at); err != nil {
			return fmt.Errorf("%s: %w", m.name(), err)
		}
	}
	return nil
}

// shareOnce applies a task's fsGroup to dir once per boot. The containers may restrict the permissions afterward, and a
// restart must not undo that.
func (x *Executor) shareOnce(ctx context.Context, t *clusterpb.Task, dir string) error {
	marker := filepath.Join(x.groupMarkers(pod.TaskID(t.GetId())), fmt.Sprintf("%x", sha256.Sum256([]byte(dir))))
	if exists(marker) {
		return nil
	}
	if err := volumes.ShareWithGroup(ctx, dir, t.GetSpec().GetFsGroup()); err != nil {
		return err
	}
	return os.MkdirAll(marker, 0o700)
}

// groupMarkers returns the directory with a task's markers for shareOnce.
func (x *Executor) groupMarkers(taskID string) string {
	return filepath.Join(x.cfg.RunDir, "fsgroup", taskID)
}
