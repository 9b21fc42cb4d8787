package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
)

// unpack makes the config tree that is in the file content at path, wholly or not
// at all, with a mount point for each of the container's other mounts that is in it.
func unpack(content, path string, ref *clusterpb.FileReference, others []specs.Mount) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err // if it is there, a container may have it mounted
	}
	archive, err := os.ReadFile(content)
	if err != nil {
		return err
	}
	half := path + ".half"
	if err := os.RemoveAll(half); err != nil {
		return err
	}
	access := configtree.Access{UID: int(ref.GetUid()), GID: int(ref.GetGid()), Mode: fs.FileMode(file.Mode(ref))}
	if err := configtree.Unpack(archive, half, access); err != nil {
		return err
	}
	for _, m := range others {
		if name, inside := strings.CutPrefix(m.Destination, file.Path(ref)+"/"); inside {
			if err := makeMountPoint(half, name, m); err != nil {
				return fmt.Errorf("make mount point %s: %w", m.Destination, err)
			}
		}
	}
	return os.Rename(half, path)
}

// makeMountPoint does what the runtime cannot, because the tree is read-only by then.
func makeMountPoint(tree, name string, m specs.Mount) error {
	root, err := os.OpenRoot(tree) // its links may lead anywhere
	if err != nil {
		return err
	}
	defer root.Close()
	if info, err := os.Stat(m.Source); m.Type != "bind" || err != nil || info.IsDir() {
		return makeDirs(root, name)
	}
	if err := makeDirs(root, filepath.Dir(name)); err != nil {
		return err
	}
	return root.WriteFile(name, nil, 0o600)
}

// makeDirs makes the missing directories of a path searchable by all, whatever the
// daemon's umask is.
func makeDirs(root *os.Root, path string) error {
	if _, err := root.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeDirs(root, filepath.Dir(path)); err != nil {
		return err
	}
	if err := root.Mkdir(path, 0o555); err != nil {
		return err
	}
	return root.Chmod(path, 0o555)
}
