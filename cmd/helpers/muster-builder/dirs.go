package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/image/buildconfig"
)

// maxTempDir is the maximum length of the temporary directory's path. For an SSH mount, BuildKit creates a socket below
// that directory, and a socket's path has a limited length.
const maxTempDir = 107 - len("/.buildkit-ssh-sock4294967295/ssh_auth_sock")

// bundlesDir holds the runtime bundle of each RUN step. A bundle contains the step's environment, which may include
// secrets, so bundles are kept in the run directory and not on disk.
func bundlesDir(cfg buildconfig.Config) string { return filepath.Join(cfg.RunDir, "bundles") }

// contextsDir holds the build contexts that clients uploaded as archives.
func contextsDir(cfg buildconfig.Config) string { return filepath.Join(cfg.StateDir, "contexts") }

// mountScriptDir returns a directory for executable files, because the state and run directories may be mounted noexec.
// It is a detached tmpfs, which ends with this process.
func mountScriptDir(cfg buildconfig.Config) (string, error) {
	point := filepath.Join(cfg.RunDir, "scripts")
	if err := os.Mkdir(point, 0o700); err != nil {
		return "", err
	}
	if err := unix.Mount("tmpfs", point, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=700"); err != nil {
		return "", err
	}
	fd, errOpen := unix.Open(point, unix.O_PATH|unix.O_CLOEXEC, 0)
	errDetach := unix.Unmount(point, unix.MNT_DETACH)
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), errors.Join(errOpen, errDetach)
}

// prepareDirs locks the state directory, removes the leftovers of a killed builder, and creates the other directories.
func prepareDirs(ctx context.Context, cfg buildconfig.Config) (lock *os.File, err error) {
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return nil, err
	}
	if lock, err = os.Open(cfg.StateDir); err != nil {
		return nil, err
	}
	// This waits for the builder of a killed daemon to exit.
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", cfg.StateDir, err), lock.Close())
	}
	// Put the temporary directory inside the run directory, because BuildKit mounts snapshots and secrets there.
	temp := filepath.Join(cfg.RunDir, "tmp")
	err = errors.Join(os.RemoveAll(cfg.UsageFile()), removeLeftovers(ctx, cfg), os.MkdirAll(temp, 0o700), os.MkdirAll(contextsDir(cfg), 0o700))
	if err == nil && len(temp) <= maxTempDir {
		err = os.Setenv("TMPDIR", temp)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// removeLeftovers removes the containers, mounts, cgroups and temporary files of RUN steps.
func removeLeftovers(ctx context.Context, cfg buildconfig.Config) error {
	bundles, _ := os.ReadDir(bundlesDir(cfg)) // missing after a clean exit
	for _, b := range bundles {
		if !b.IsDir() {
			continue
		}
		remove := exec.CommandContext(ctx, cfg.Runc, "--root", cfg.RuncRoot, "delete", "--force", b.Name())
		if out, err := remove.CombinedOutput(); err != nil {
			return fmt.Errorf("remove the container of an interrupted build: %w: %s", err, out)
		}
	}
	if err := unmountAll(cfg.RunDir); err != nil {
		return err
	}
	// A parent that is not a path is a systemd slice. It needs no cleanup, because systemd removes the scopes in it.
	if filepath.IsAbs(cfg.CgroupParent) {
		removeCgroups(cfg.CgroupParent)
	}
	return errors.Join(os.RemoveAll(cfg.RunDir), os.RemoveAll(contextsDir(cfg)))
}

// unmountAll unmounts everything below dir, innermost first.
func unmountAll(dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		return fmt.Errorf("list mounts: %w", err)
	}
	slices.SortFunc(mounts, func(a, b *mountinfo.Info) int { return cmp.Compare(b.Mountpoint, a.Mountpoint) })
	for _, m := range mounts {
		// Tolerate a mount that is already gone, because BuildKit may still be unmounting the steps of a canceled
		// build.
		if err := unix.Unmount(m.Mountpoint, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("unmount %s: %w", m.Mountpoint, err)
		}
	}
	return nil
}

// removeCgroups removes the cgroup that BuildKit creates for RUN steps, and its parent, unless they are in use.
func removeCgroups(parent string) {
	v1, _ := filepath.Glob("/sys/fs/cgroup/*") // the pattern is valid
	for _, root := range append(v1, "/sys/fs/cgroup") {
		if os.Remove(filepath.Join(root, parent, "buildkit")) == nil {
			_ = os.Remove(filepath.Join(root, parent))
		}
	}
}
