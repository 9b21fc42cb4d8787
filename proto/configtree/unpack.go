package configtree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/muster/muster/internal/text"
)

// Access specifies the ownership and permissions of an unpacked tree.
type Access struct {
	// UID and GID own every entry. -1 means the ID of the current process.
	UID, GID int
	// Mode specifies the permissions of regular files. Directories and executables also get an execute bit for each
	// read bit.
	Mode fs.FileMode
	// GroupReadable adds read permission for the owner and the group to every entry.
	GroupReadable bool
}

// Unpack creates the tree at path, which must not exist. The parent directory must not be writable by untrusted
// processes. Unpack writes nothing if Parse rejects the archive. Any other error may leave a partial tree.
func Unpack(archive []byte, path string, access Access) error {
	entries, err := Parse(archive)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if _, err := filepath.Localize(e.Path); err != nil { // on Windows, `..\name` would leave the tree
			return fmt.Errorf("%s is not a valid file name on this system", text.Quote(e.Path))
		}
		if err := e.create(filepath.Join(path, e.Path)); err != nil {
			return err
		}
	}
	// Set permissions last, because a directory may become read-only.
	for _, e := range entries {
		if err := e.grant(filepath.Join(path, e.Path), access); err != nil {
			return err
		}
	}
	return nil
}

func (e Entry) create(at string) error {
	switch {
	case e.Type.IsDir():
		return os.Mkdir(at, 0o700)
	case e.Type == fs.ModeSymlink:
		return os.Symlink(string(e.Content), at)
	}
	f, err := os.OpenFile(at, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(e.Content)
	return errors.Join(err, f.Close())
}

func (e Entry) grant(at string, access Access) error {
	if runtime.GOOS == "windows" { // Windows has neither numeric owners nor permission bits
		return nil
	}
	if err := os.Lchown(at, access.UID, access.GID); err != nil || e.Type == fs.ModeSymlink {
		return err
	}
	mode := access.Mode.Perm()
	if e.Mode != nil {
		mode = *e.Mode
	}
	if access.GroupReadable {
		mode |= 0o440
	}
	if e.Type.IsDir() || e.Executable && e.Mode == nil {
		mode |= (mode & 0o444) >> 2
	}
	return os.Chmod(at, mode)
}
