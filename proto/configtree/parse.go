package configtree

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/muster/muster/internal/text"
)

const (
	maxName = 255  // Linux limit
	maxPath = 1024 // leaves room for the directory that the tree is unpacked in
	// ownMode is the bit in a tar header's mode that marks the permissions as significant. It is the sticky bit.
	ownMode = 0o1000
)

// Entry is a directory, a regular file or a symbolic link in a tree.
type Entry struct {
	// Path is relative to the root, whose own path is ".".
	Path string
	// Type is fs.ModeDir, fs.ModeSymlink, or 0 for a regular file.
	Type fs.FileMode
	// Executable is set for directories and executable files.
	Executable bool
	// Content is the data of a file, or the target of a link.
	Content []byte
	// Mode, if not nil, contains the entry's own permissions. They override [Access].Mode.
	Mode *fs.FileMode
}

// Parse returns the entries of a tree, root first, or an error if the archive is not a valid tree. The archive may
// be untrusted. Parse guarantees that no returned path escapes the root, passes through a link or appears twice,
// and the total content is no larger than the archive.
func Parse(archive []byte) ([]Entry, error) {
	var entries []Entry
	types := make(map[string]fs.FileMode)
	remaining := int64(len(archive))
	r := tar.NewReader(bytes.NewReader(archive))
	for {
		header, err := r.Next()
		switch {
		case errors.Is(err, io.EOF) && len(entries) > 0:
			return entries, nil
		case err != nil:
			return nil, fmt.Errorf("not a tar archive of a directory or file: %w", err)
		}
		e, err := readEntry(r, header, remaining)
		if err == nil {
			err = checkPath(e, types)
		}
		if err != nil {
			return nil, fmt.Errorf("entry %s: %w", text.Quote(header.Name), err)
		}
		entries, types[e.Path] = append(entries, e), e.Type
		remaining -= int64(len(e.Content))
	}
}

func readEntry(r io.Reader, header *tar.Header, remaining int64) (Entry, error) {
	e := Entry{Path: header.Name}
	if header.Mode&ownMode != 0 {
		e.Mode = new(fs.FileMode(header.Mode).Perm())
	}
	switch header.Typeflag {
	case tar.TypeDir:
		e.Type, e.Executable = fs.ModeDir, true
		return e, nil
	case tar.TypeSymlink:
		if header.Linkname == "" || len(header.Linkname) > maxPath {
			return e, fmt.Errorf("a link target must be 1 to %d bytes long", maxPath)
		}
		e.Type, e.Content = fs.ModeSymlink, []byte(header.Linkname)
		return e, nil
	case tar.TypeReg:
		if header.Size > remaining { // a sparse file can claim any size
			return e, errors.New("it is larger than the archive")
		}
		e.Executable, e.Content = header.Mode&0o100 != 0, make([]byte, header.Size)
		_, err := io.ReadFull(r, e.Content)
		return e, err
	}
	return e, errors.New("only regular files, directories and symbolic links are allowed")
}

// checkPath validates the path of e against the types of the preceding entries.
func checkPath(e Entry, before map[string]fs.FileMode) error {
	_, twice := before[e.Path]
	switch {
	case len(before) == 0 && (e.Path != "." || e.Type == fs.ModeSymlink):
		return errors.New(`the first entry must be the directory or file "."`)
	case !fs.ValidPath(e.Path) || strings.ContainsRune(e.Path, 0):
		return errors.New(`use a relative path in UTF-8, without "." and ".."`)
	case len(e.Path) > maxPath || len(path.Base(e.Path)) > maxName:
		return fmt.Errorf("a path is limited to %d bytes, and a name to %d", maxPath, maxName)
	case twice:
		return errors.New("it is in the archive twice")
	case e.Path != "." && !before[path.Dir(e.Path)].IsDir():
		return errors.New("its parent is not a directory that comes earlier in the archive")
	}
	return nil
}
