package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/containerd/containerd/v2/core/mount"
	layer "github.com/containerd/containerd/v2/pkg/archive"
	continuity "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
	"github.com/muster/muster/internal/volume/archive"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// StoppedRoot opens the files of a stopped standalone container, including the container's volumes and bind mounts. The
// container must not start until the root is closed. The mounts are not attached to any namespace, so the kernel frees
// them when the descriptor is closed, even if the daemon crashes.
func (s *Standalone) StoppedRoot(ctx context.Context, t *clusterpb.Task) (archive.Root, error) {
	ctx = s.x.inNamespace(ctx)
	_, mounts, err := s.mounts(ctx, Container{Task: t})
	if err != nil {
		return archive.Root{}, err
	}
	etc := slices.DeleteFunc(etcMounts(s.x.etcDir(t.GetId()), "rw"), func(m specs.Mount) bool { return !exists(m.Source) })
	binds := slices.DeleteFunc(mergeMounts(etc, mounts), func(m specs.Mount) bool { return m.Type != "bind" })
	base, err := s.x.mountSnapshot(ctx, rootKey(t.GetId()), 0)
	if err != nil {
		return archive.Root{}, err
	}
	defer base.Close()
	var root archive.Root
	err = thread.Disposable(func() (err error) {
		root.Dir, err = assembleRoot(base, binds, pod.Main(t.GetSpec()).GetReadOnly())
		return err
	})
	return root, err
}

// assembleRoot attaches the bind mounts to the root mount given as base, and returns a copy of the result. It changes
// the thread's mount namespace and root directory, so that a symbolic link in a mount's destination cannot escape the
// container.
func assembleRoot(base *os.File, binds []specs.Mount, readOnly bool) (_ *os.File, err error) {
	sources := make([]*os.File, len(binds))
	for i, m := range binds {
		if sources[i], err = cloneMount(m.Source, slices.Contains(m.Options, "rbind")); err != nil {
			return nil, fmt.Errorf("mount at %s: %w", m.Destination, err)
		}
		defer sources[i].Close()
	}
	for _, step := range []func() error{
		func() error { return unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS) },
		func() error { return makePrivate("/") },
		func() error {
			return unix.MoveMount(int(base.Fd()), "", unix.AT_FDCWD, "/", unix.MOVE_MOUNT_F_EMPTY_PATH)
		},
		func() error { return unix.Fchdir(int(base.Fd())) },
		func() error { return unix.Chroot(".") },
		func() error { return makePrivate("/") },
	} {
		if err := step(); err != nil {
			return nil, fmt.Errorf("enter the root file system: %w", err)
		}
	}
	// Unmount on return instead of relying on the thread's exit, which happens later.
	defer func() { _ = unix.Unmount("/", unix.MNT_DETACH) }()
	for i, m := range binds {
		if err := attachMount(sources[i], m); err != nil {
			return nil, fmt.Errorf("mount at %s: %w", m.Destination, err)
		}
	}
	if readOnly {
		if err := remount("/", unix.MS_RDONLY); err != nil {
			return nil, err
		}
	}
	return cloneMount("/", true)
}

// attachMount creates the destination of a bind mount if necessary, as runc does, and mounts source there.
func attachMount(source *os.File, m specs.Mount) error {
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.MkdirAll(m.Destination, 0o755)
	} else if err = os.MkdirAll(filepath.Dir(m.Destination), 0o755); err == nil {
		err = unix.Mknod(m.Destination, unix.S_IFREG|0o644, 0)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	err = unix.MoveMount(int(source.Fd()), "", unix.AT_FDCWD, m.Destination, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS)
	if err != nil {
		return err
	}
	// Make the mount private. Otherwise a later mount below the destination would also appear on the host.
	switch err := makePrivate(m.Destination); {
	case err == nil && slices.Contains(m.Options, "rro"):
		return unix.MountSetattr(unix.AT_FDCWD, m.Destination, unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	case err == nil && slices.Contains(m.Options, "ro"):
		return remount(m.Destination, unix.MS_RDONLY)
	default:
		return err
	}
}

func makePrivate(path string) error { return unix.Mount("", path, "", unix.MS_REC|unix.MS_PRIVATE, "") }

func remount(path string, flags uintptr) error {
	return os.NewSyscallError("remount", unix.Mount("", path, "", unix.MS_REMOUNT|unix.MS_BIND|flags, ""))
}

// cloneMount returns a detached bind mount of path.
func cloneMount(path string, recursive bool) (*os.File, error) {
	flags := uint(unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC)
	if recursive {
		flags |= unix.AT_RECURSIVE
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, path, flags)
	if err != nil {
		return nil, &fs.PathError{Op: "open_tree", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// forWalking is the set of mount flags for code that walks a running container's files by path. With these flags, the
// container cannot redirect such a walk to the host by replacing a directory with a symbolic link.
const forWalking = unix.MS_RDONLY | unix.MS_NODEV | unix.MS_NOSYMFOLLOW

// mountSnapshot returns a detached mount of a snapshot.
func (x *Executor) mountSnapshot(ctx context.Context, key string, flags uintptr) (tree *os.File, err error) {
	layers, err := x.snapshots().Mounts(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("find root file system: %w", err)
	}
	with := mount.WithTempMount
	// Mount the overlay itself read-only, because only one writable mount of an overlay may exist.
	if flags&unix.MS_RDONLY != 0 {
		with = mount.WithReadonlyTempMount
	}
	err = with(ctx, layers, func(root string) (err error) {
		if err = remount(root, flags); err == nil {
			tree, err = cloneMount(root, false)
		}
		return err
	})
	return tree, err
}

// pathOf returns a path that refers to dir. The path is valid while dir is open.
func pathOf(dir *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) + "/" }

// Snapshot returns the snapshot key of a container's root file system.
func (*Standalone) Snapshot(id string) string { return rootKey(id) }

// Export writes a container's root file system as a tar archive.
func (s *Standalone) Export(ctx context.Context, id string, w io.Writer) error {
	root, err := s.x.mountSnapshot(s.x.inNamespace(ctx), rootKey(id), forWalking)
	if err != nil {
		return err
	}
	defer root.Close()
	out := layer.NewChangeWriter(w, filepath.Clean(pathOf(root)))
	if err := continuity.Changes(ctx, "", pathOf(root), out.HandleChange); err != nil {
		return fmt.Errorf("export: %w", err)
	}
	return out.Close()
}

// Changes passes every difference between a container's root file system and its image to the callback, ordered by
// path. It omits the files and mount points that are added to every container.
func (s *Standalone) Changes(ctx context.Context, id string, each func(kind continuity.ChangeKind, path string)) error {
	ctx, done, err := s.x.cfg.Client.WithLease(s.x.inNamespace(ctx))
	if err != nil {
		return err
	}
	defer func() { _ = done(context.WithoutCancel(ctx)) }() // also frees the view
	info, err := s.x.snapshots().Stat(ctx, rootKey(id))
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	view := "changes-" + rand.Text()
	if _, err := s.x.snapshots().View(ctx, view, info.Parent); err != nil {
		return fmt.Errorf("find the image's files: %w", err)
	}
	defer func() { _ = s.x.snapshots().Remove(context.WithoutCancel(ctx), view) }()
	var roots []string
	for _, key := range []string{view, rootKey(id)} {
		root, err := s.x.mountSnapshot(ctx, key, forWalking)
		if err != nil {
			return err
		}
		defer root.Close()
		roots = append(roots, pathOf(root))
	}
	return continuity.Changes(ctx, roots[0], roots[1], func(kind continuity.ChangeKind, path string, _ fs.FileInfo, err error) error {
		isDockers := (path == dockerEnvFile || path == mtabFile) && kind != continuity.ChangeKindDelete
		if err != nil || kind == continuity.ChangeKindUnmodified || isDockers || kind == continuity.ChangeKindAdd && (path == "/etc" || isReservedPath(path)) {
			return err
		}
		each(kind, path)
		return nil
	})
}
