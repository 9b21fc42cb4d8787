package nodes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// cgroupRoots lists the mounted hierarchies: a single one with cgroup v2 only, or one per
// controller with v1.
func cgroupRoots() ([]string, error) {
	const root = "/sys/fs/cgroup"
	var st unix.Statfs_t
	if err := unix.Statfs(root, &st); err != nil {
		return nil, fmt.Errorf("%s: %w", root, err)
	}
	if st.Type == unix.CGROUP2_SUPER_MAGIC {
		return []string{root}, nil
	}
	return filepath.Glob(root + "/*")
}

// cgroupsBelow lists the directories of a cgroup and its descendants, deepest first.
func cgroupsBelow(cgroup string) ([]string, error) {
	roots, err := cgroupRoots()
	if err != nil {
		return nil, err
	}
	var dirs []string
	for _, root := range roots {
		err := filepath.WalkDir(filepath.Join(root, cgroup), func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("list cgroups: %w", err)
		}
	}
	slices.Reverse(dirs)
	return dirs, nil
}

// thawCgroups thaws a cgroup and its descendants. With cgroup v1, a frozen process cannot be killed.
func thawCgroups(cgroup string) error {
	dirs, err := cgroupsBelow(cgroup)
	for _, dir := range dirs {
		_ = os.WriteFile(filepath.Join(dir, "freezer.state"), []byte("THAWED"), 0) // only one hierarchy has this file
	}
	return err
}

// removeCgroups removes a cgroup and its descendants, which must contain no processes.
func removeCgroups(cgroup string) error {
	// Retry, because a process that was just killed stays in its cgroup for a moment.
	return poll("cgroup "+cgroup+" to be empty", 5*time.Second, func() error {
		dirs, err := cgroupsBelow(cgroup)
		if err != nil {
			return err
		}
		var errs []error
		for _, dir := range dirs {
			if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	})
}
