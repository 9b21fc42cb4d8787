package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// ShareWithGroup makes a group the owner of everything in dir, with read and write access. Directories get the setgid
// bit, so that new files inherit the group. It does nothing if dir itself is already shared, or is not a directory. dir
// itself is changed last, so if a call is interrupted, the next call finishes the work.
func ShareWithGroup(ctx context.Context, dir string, gid uint32) error {
	top, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if st, ok := top.Sys().(*syscall.Stat_t); !top.IsDir() || ok && st.Gid == gid && top.Mode() == sharedMode(top.Mode()) {
		return nil
	}
	root, err := os.OpenRoot(dir) // links in a volume must not lead to the node's files
	if err != nil {
		return err
	}
	defer root.Close()
	if err := shareEntry(ctx, root, ".", int(gid)); err != nil {
		return fmt.Errorf("change the group to %d: %w", gid, err)
	}
	return nil
}

// shareEntry shares the content of an entry of root, and then the entry itself.
func shareEntry(ctx context.Context, root *os.Root, name string, gid int) error {
	info, err := root.Lstat(name)
	if err == nil && info.IsDir() {
		err = shareContent(ctx, root, name, gid)
	}
	if err == nil {
		err = root.Lchown(name, -1, gid)
	}
	if err == nil && info.Mode().Type() != fs.ModeSymlink {
		err = root.Chmod(name, sharedMode(info.Mode()))
	}
	if errors.Is(err, fs.ErrNotExist) { // a running container removed it
		return nil
	}
	return err
}

func shareContent(ctx context.Context, parent *os.Root, name string, gid int) error {
	dir, err := parent.OpenRoot(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	entries, err := fs.ReadDir(dir.FS(), ".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := shareEntry(ctx, dir, e.Name(), gid); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// sharedMode returns the mode that a file or directory has once it is shared. A file loses its setgid bit, because that
// bit would now grant the permissions of a different group.
func sharedMode(mode fs.FileMode) fs.FileMode {
	if mode.IsDir() {
		return mode | fs.ModeSetgid | 0o770
	}
	return mode&^fs.ModeSetgid | 0o660
}
