package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/containerd/containerd/v2/core/mount"
	continuity "github.com/containerd/continuity/fs"
	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/runconfig"
)

// Files that Docker adds to every container. Programs detect a container by dockerEnvFile.
const (
	dockerEnvFile = "/.dockerenv"
	mtabFile      = "/etc/mtab"
)

// addDockerFiles adds Docker's files to a new root file system. root is the host's ID for the container's root user.
// It writes to the overlay's upper directory, because unmounting a writable overlay would sync the entire disk.
func (x *Executor) addDockerFiles(ctx context.Context, key string, root int) error {
	layers, err := x.snapshots().Mounts(ctx, key)
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	upper, lower := layers[0].Source, []string(nil) // a snapshot without a parent is a bind mount
	for _, option := range layers[0].Options {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "upperdir":
			upper = value
		case "lowerdir":
			lower = strings.Split(value, ":")
		}
	}
	if !filepath.IsAbs(upper) {
		return nil
	}
	if err := writeDockerFiles(upper, lower, root); err != nil {
		return fmt.Errorf("initialize root file system: %w", err)
	}
	return nil
}

// writeDockerFiles keeps the files that upper already has. lower lists the image's layers, from the top.
func writeDockerFiles(upper string, lower []string, root int) error {
	dir, err := os.OpenRoot(upper)
	if err != nil {
		return err
	}
	defer dir.Close()
	// The mode is set separately, because the daemon's umask must not apply.
	create := func(name string, mode fs.FileMode, uid, gid int, mknod func(name string) error) error {
		name = strings.TrimPrefix(name, "/")
		if err := mknod(name); errors.Is(err, fs.ErrExist) {
			return nil
		} else if err != nil {
			return err
		}
		if err := dir.Lchown(name, root+uid, root+gid); err != nil || mode == fs.ModeSymlink {
			return err
		}
		return dir.Chmod(name, mode)
	}
	err = create(dockerEnvFile, 0o755, 0, 0, func(name string) error {
		f, err := dir.OpenFile(name, os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		return f.Close()
	})
	mode, uid, gid := etcAttributes(slices.Concat([]string{upper}, lower))
	if err != nil || !mode.IsDir() { // a directory would hide the image's symbolic link
		return err
	}
	if err := create("/etc", mode, uid, gid, func(name string) error { return dir.Mkdir(name, 0o700) }); err != nil {
		return err
	}
	return create(mtabFile, fs.ModeSymlink, 0, 0, func(name string) error { return dir.Symlink("/proc/mounts", name) })
}

// etcAttributes returns the attributes of /etc in the first layer that has it, or those of a new directory.
func etcAttributes(layers []string) (mode fs.FileMode, uid, gid int) {
	for _, layer := range layers {
		info, err := os.Lstat(filepath.Join(layer, "etc"))
		if err != nil {
			continue
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && info.Mode()&fs.ModeCharDevice == 0 { // a device is a whiteout
			return info.Mode(), int(stat.Uid), int(stat.Gid)
		}
		break
	}
	return fs.ModeDir | 0o755, 0, 0
}

// createWorkdir creates a standalone container's working directory, so that files can be copied there before the start.
func (x *Executor) createWorkdir(ctx context.Context, c Container) error {
	main := pod.Main(c.Task.GetSpec())
	workdir, err := runconfig.Workdir(main, c.Image.Config.WorkingDir)
	hidden := slices.ContainsFunc(main.GetMounts(), func(m *clusterpb.Mount) bool {
		return m.GetVolume() == nil && spec.Covers([]*clusterpb.Mount{m}, workdir)
	})
	if err != nil || workdir == "/" || hidden {
		return nil //nolint:nilerr // the start reports an invalid directory
	}
	layers, err := x.snapshots().Mounts(ctx, rootKey(c.Task.GetId()))
	if err != nil {
		return fmt.Errorf("find root file system: %w", err)
	}
	var failed error // set by the callback, because the mount functions would add a prefix to a returned error
	mkdir := func(root string) error {
		var path string
		if path, failed = continuity.RootPath(root, workdir); failed == nil {
			failed = os.MkdirAll(path, 0o755)
		}
		return nil
	}
	// Try a read-only mount first. The directory usually exists, and unmounting a writable overlay syncs the disk.
	if err = mount.WithReadonlyTempMount(ctx, layers, mkdir); errors.Is(failed, syscall.EROFS) {
		err = mount.WithTempMount(ctx, layers, mkdir)
	}
	if errors.Is(failed, syscall.ENOTDIR) {
		return errdefs.ErrInvalidArgument.WithMessage("Cannot mkdir: " + workdir + " is not a directory") // Docker's message
	}
	if err := errors.Join(failed, err); err != nil {
		return fmt.Errorf("create working directory %s: %w", workdir, err)
	}
	return nil
}
