package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// PackPortable is like [Root.Pack], but works on any system and is meant for the user's own files. It writes hard links
// as separate files.
func PackPortable(w io.Writer, source, name string, follow bool) error {
	return PackPortableWithout(w, source, name, follow, nil)
}

// PackPortableWithout is like [PackPortable], but omits the excluded paths, which have slashes and are relative to source.
func PackPortableWithout(w io.Writer, source, name string, follow bool, excluded []string) (err error) {
	if follow {
		if source, err = filepath.EvalSymlinks(source); err != nil {
			return err
		}
	}
	out := tar.NewWriter(w)
	err = filepath.Walk(source, func(at string, info fs.FileInfo, err error) error {
		below, _ := filepath.Rel(source, at) // "at" starts with source
		isExcluded := slices.Contains(excluded, filepath.ToSlash(below))
		if isExcluded && info != nil && info.IsDir() {
			return filepath.SkipDir
		}
		if err != nil || isExcluded || info.Mode()&fs.ModeSocket != 0 {
			return err
		}
		if err := packFile(out, at, path.Join(name, filepath.ToSlash(below)), info); err != nil {
			return entryError(at, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return out.Close()
}

func packFile(out *tar.Writer, at, name string, info fs.FileInfo) (err error) {
	var target string
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = os.Readlink(at); err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(info, filepath.ToSlash(target))
	if err != nil {
		return err
	}
	h.Name, h.Uname, h.Gname = name, "", ""
	if runtime.GOOS == "windows" { // Windows has no permission bits, so set the same mode as "docker cp"
		h.Mode = h.Mode&0o755 | 0o111
	}
	if err := out.WriteHeader(h); err != nil || h.Size == 0 {
		return err
	}
	f, err := os.Open(at)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err = io.CopyN(out, f, h.Size); errors.Is(err, io.EOF) {
		return errors.New("the file shrank while it was read")
	}
	return err
}

// UnpackPortable is like [Root.Unpack], but works on any system. Unlike Unpack, it omits FIFOs, set-ID bits
// and the times of directories, and it leaves new directories writable for their owner.
func UnpackPortable(ctx context.Context, in io.Reader, dir string, opts UnpackOptions) error {
	top, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer top.Close()
	u := portableUnpacker{opts, top, make([]byte, bufferSize)}
	return eachEntry(in, func(h *tar.Header, content io.Reader) error { return u.add(ctx, h, content) })
}

type portableUnpacker struct {
	UnpackOptions
	top *os.Root
	buf []byte
}

func (u portableUnpacker) add(ctx context.Context, h *tar.Header, content io.Reader) error {
	if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock || h.Typeflag == tar.TypeFifo {
		return nil
	}
	parent, name, err := u.openParent(h.Name, true)
	if err != nil {
		return err
	}
	defer parent.Close()
	if h.Typeflag == tar.TypeDir {
		created, err := ensureDirIn(parent, path.Base(name), h.FileInfo().Mode().Perm()|0o700)
		if !created {
			return err
		}
		return u.setOwner(parent, path.Base(name), h)
	}
	// Never open an existing file at the name: it may be a link, a device or a FIFO.
	draft := ".muster-" + rand.Text()
	defer func() { _ = parent.Remove(draft) }()
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		err = u.writeFile(ctx, parent, draft, h, content)
	case tar.TypeSymlink:
		err = parent.Symlink(filepath.FromSlash(h.Linkname), draft)
	case tar.TypeLink:
		err = u.link(h.Linkname, path.Join(path.Dir(name), draft))
	default:
		err = fmt.Errorf("its type %q is not supported", h.Typeflag)
	}
	// Do not set the owner of a hard link, because the link shares its owner with an existing file.
	if err == nil && h.Typeflag != tar.TypeLink {
		err = u.setOwner(parent, draft, h)
	}
	if err != nil {
		return err
	}
	return parent.Rename(draft, path.Base(name))
}

// maxPortableName limits the depth of a tree, as PATH_MAX does on Linux.
const maxPortableName = 4095

// openParent validates an archive name and opens its directory. If create is set, it creates missing
// directories. It checks each path element, because os.Root would follow a link that stays inside the root but
// points outside the Confine directory.
func (u portableUnpacker) openParent(name string, create bool) (parent *os.Root, clean string, err error) {
	if clean, err = u.checkName(name); err != nil {
		return nil, "", err
	}
	if len(clean) > maxPortableName {
		return nil, "", errors.New("file name too long")
	}
	if _, err := filepath.Localize(clean); err != nil { // such as a name with a backslash on Windows
		return nil, "", errors.New("the name is not valid on this system")
	}
	if parent, err = u.top.OpenRoot("."); err != nil {
		return nil, "", err
	}
	for element := range strings.SplitSeq(path.Dir(clean), "/") {
		above := parent
		if !create {
			_, err = above.Lstat(element)
		}
		if err == nil {
			_, err = ensureDirIn(above, element, 0o755)
		}
		if err == nil {
			parent, err = above.OpenRoot(element)
		}
		above.Close()
		if err != nil {
			return nil, "", err
		}
	}
	return parent, clean, nil
}

// ensureDirIn creates a directory unless it exists. It rejects a link to a directory.
func ensureDirIn(parent *os.Root, name string, mode fs.FileMode) (created bool, err error) {
	switch info, err := parent.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist):
		err = parent.Mkdir(name, mode)
		return err == nil, err
	case err != nil || info.IsDir():
		return false, err
	case info.Mode()&fs.ModeSymlink != 0:
		return false, errLinkInPath
	}
	return false, errors.New("not a directory")
}

func (u portableUnpacker) writeFile(ctx context.Context, parent *os.Root, name string, h *tar.Header, content io.Reader) error {
	f, err := parent.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = writeSparse(ctx, f, h.Size, content, u.buf)
	// Do not set the mode on Windows. If the file became read-only there, a later copy could not replace it.
	if runtime.GOOS != "windows" {
		err = cmp.Or(err, f.Chmod(h.FileInfo().Mode().Perm()))
	}
	return cmp.Or(err, f.Close(), parent.Chtimes(name, h.ModTime, h.ModTime))
}

func (u portableUnpacker) link(first, name string) error {
	from, first, err := u.openParent(first, false)
	if err != nil {
		return err
	}
	defer from.Close()
	if info, err := from.Lstat(path.Base(first)); err != nil || !info.Mode().IsRegular() {
		return cmp.Or(err, errors.New("the target of the hard link is not a regular file"))
	}
	return u.top.Link(first, name)
}

func (u portableUnpacker) setOwner(parent *os.Root, name string, h *tar.Header) error {
	switch {
	case !u.KeepOwners:
		return nil
	case runtime.GOOS == "windows":
		return errors.New("files on Windows have no numeric owners: omit --archive")
	}
	return parent.Lchown(name, h.Uid, h.Gid)
}
