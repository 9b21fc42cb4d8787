package files

import (
	"errors"
	"io/fs"
	"os"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
)

// unpack atomically extracts the config tree in the file content to path.
func unpack(content, path string, ref *clusterpb.FileReference) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err // if it exists, a container may have it mounted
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
	return os.Rename(half, path)
}
