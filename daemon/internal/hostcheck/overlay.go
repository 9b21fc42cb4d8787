package hostcheck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
)

// checkOverlay returns an error if containers cannot have their writable layers in dir. It ignores unrelated failures,
// such as a full disk, because other checks report them.
func checkOverlay(dir string) error {
	overlay, err := unix.Fsopen("overlay", unix.FSOPEN_CLOEXEC)
	if errors.Is(err, unix.ENODEV) {
		return &finding.Error{
			Cause: whypb.Cause_CAUSE_KERNEL_UNSUPPORTED, Key: "overlay", Remedy: moduleRemedy("overlay"),
			Text: "containers cannot start, because the kernel is missing CONFIG_OVERLAY_FS",
		}
	} else if err != nil {
		return nil
	}
	defer unix.Close(overlay)
	if dir == "" {
		return nil
	}
	if _, err := os.Stat(dir); err != nil {
		dir = filepath.Dir(dir) // containerd has not created its directory yet
	}
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) == nil && (stat.Type == unix.EXT4_SUPER_MAGIC || stat.Type == unix.BTRFS_SUPER_MAGIC) {
		return nil // supported, so the disk needs no write
	}
	if !errors.Is(tryOverlay(overlay, filepath.Join(dir, ".overlay-probe")), unix.EINVAL) {
		return nil
	}
	info, _ := mount.Lookup(dir)
	return &finding.Error{
		Cause: whypb.Cause_CAUSE_FILE_SYSTEM_UNSUPPORTED,
		Text:  fmt.Sprintf("containers cannot start, because overlayfs cannot write to the %s file system of %s", info.FSType, dir),
	}
}

// tryOverlay creates an overlay file system in a temporary directory. It returns EINVAL if the directory is unsuitable.
// The file system is never attached, so a crash leaves no mount.
func tryOverlay(overlay int, dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, layer := range []string{"lowerdir", "upperdir", "workdir"} {
		path := filepath.Join(dir, layer)
		if err := os.MkdirAll(path, 0o700); err != nil {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		// The path itself may be too long for an option, or contain a separator.
		if err := unix.FsconfigSetString(overlay, layer, fmt.Sprintf("/proc/self/fd/%d", f.Fd())); err != nil {
			return err
		}
	}
	// The kernel accepts XFS with ftype=0, but deleted files then reappear.
	if ok, err := fs.SupportsDType(dir); err == nil && !ok {
		return unix.EINVAL
	}
	// Without this option, closing the overlay would sync the entire disk.
	if err := unix.FsconfigSetFlag(overlay, "volatile"); err != nil {
		return err
	}
	return unix.FsconfigCreate(overlay)
}
