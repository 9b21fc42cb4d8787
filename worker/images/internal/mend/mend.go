// Package mend repairs an unpacked layer in place, from a fresh copy of it.
package mend

import (
	_ "crypto/sha256" // for digest.FromReader
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/continuity/sysx"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
)

// opaqueXattr marks a directory that hides the content of lower layers.
const opaqueXattr = "trusted.overlay.opaque"

// Tree makes the content of dir equal to that of fresh, and returns the number of entries that it replaced, added or
// removed. It moves entries out of fresh, so both directories must be on one mount. Intact files are not touched,
// because containers may be using them. Symbolic links are never followed.
func Tree(dir, fresh string) (changed int, err error) {
	original, err := os.Lstat(fresh)
	if err != nil {
		return 0, err
	}
	names := make(map[string]bool)
	for _, parent := range []string{dir, fresh} {
		entries, err := os.ReadDir(parent)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			names[e.Name()] = true
		}
	}
	for name := range names {
		n, err := mendEntry(filepath.Join(dir, name), filepath.Join(fresh, name))
		changed += n
		if err != nil {
			return changed, err
		}
	}
	if changed == 0 {
		return 0, nil
	}
	return changed, os.Chtimes(dir, time.Time{}, original.ModTime())
}

func mendEntry(path, fresh string) (changed int, err error) {
	want, err := readEntry(fresh)
	if errors.Is(err, fs.ErrNotExist) {
		return 1, os.RemoveAll(path)
	}
	if err != nil {
		return 0, err
	}
	got, err := readEntry(path)
	intact := err == nil && got == want // an unreadable file is damaged too
	switch {
	case intact && want.isDir():
		return Tree(path, fresh)
	case intact:
		return 0, nil
	case got.isDir() && want.isDir():
		if err := mendDir(path, got, want); err != nil {
			return 0, err
		}
		changed, err = Tree(path, fresh)
		return changed + 1, err
	case got.isDir() || want.isDir(): // a rename cannot replace these
		if err := os.RemoveAll(path); err != nil {
			return 0, err
		}
	}
	return 1, os.Rename(fresh, path)
}

// mendDir corrects the properties of a directory. If it were replaced, running containers would lose its files.
func mendDir(path string, got, want entry) error {
	if err := os.Lchown(path, int(want.uid), int(want.gid)); err != nil {
		return err
	}
	if err := unix.Chmod(path, want.mode&^unix.S_IFMT); err != nil {
		return &fs.PathError{Op: "chmod", Path: path, Err: err}
	}
	switch want.opaque {
	case got.opaque:
		return nil
	case "":
		return os.NewSyscallError("removexattr", unix.Lremovexattr(path, opaqueXattr))
	default:
		return os.NewSyscallError("setxattr", unix.Lsetxattr(path, opaqueXattr, []byte(want.opaque), 0))
	}
}

// entry holds the properties of a file that its layer determines. Times are not among them, because a layer need not
// list its directories.
type entry struct {
	mode, uid, gid       uint32
	device               uint64
	content              digest.Digest
	linkTarget           string
	capabilities, opaque string
}

func (e entry) isDir() bool { return e.mode&unix.S_IFMT == unix.S_IFDIR }

func readEntry(path string) (e entry, err error) {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return e, &fs.PathError{Op: "lstat", Path: path, Err: err}
	}
	e = entry{mode: st.Mode, uid: st.Uid, gid: st.Gid, device: st.Rdev}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		e.opaque = readXattr(path, opaqueXattr)
	case unix.S_IFLNK:
		e.linkTarget, err = os.Readlink(path)
	case unix.S_IFREG:
		e.capabilities = readXattr(path, "security.capability")
		e.content, err = hashFile(path)
	}
	return e, err
}

func readXattr(path, name string) string {
	value, _ := sysx.LGetxattr(path, name) // most files have none
	return string(value)
}

func hashFile(path string) (digest.Digest, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return digest.FromReader(f)
}
