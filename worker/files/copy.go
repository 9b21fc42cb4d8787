package files

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
)

// ownerWrite is the only write permission that a copy gains. Some programs, such as MySQL, ignore a configuration file
// that all users can write to.
const ownerWrite fs.FileMode = 0o200

// isWritable reports whether a container's nth file is a writable copy of a config tree. Secrets and templates must
// stay in memory.
func isWritable(t *clusterpb.Task, n int) bool {
	ref, r := pod.Main(t.GetSpec()).GetFiles()[n], resolvedAt(t, n)
	isPlainTree := ref.GetKind() == file.Config && r.GetTree() && !r.GetTemplate()
	return ref.GetWritable() && isPlainTree && r.GetLive() == nil
}

// MakeWritable unpacks a container's writable config trees into dir, and returns their bind mounts. The files belong
// to user. It discards the writes of an earlier container, which must not exist any more. Fetch must have been called.
// dir belongs on a disk, because a container could fill the tmpfs of all secrets.
func (s *Store) MakeWritable(t *clusterpb.Task, dir string, user specs.User) (mounts []specs.Mount, err error) {
	for n, ref := range pod.Main(t.GetSpec()).GetFiles() {
		if !isWritable(t, n) {
			continue
		}
		at := filepath.Join(dir, strconv.Itoa(n))
		access := configtree.Access{UID: int(user.UID), GID: int(user.GID), Mode: fs.FileMode(file.Mode(ref)) | ownerWrite}
		if err := replaceCopy(s.link(t.GetId(), n), at, access); err != nil {
			return nil, fmt.Errorf("copy %s: %w", file.Name(ref), err)
		}
		m := bind(at, file.Path(ref))
		m.Options = slices.DeleteFunc(m.Options, func(option string) bool { return option == "ro" })
		mounts = append(mounts, m)
	}
	return mounts, nil
}

func replaceCopy(content, at string, access configtree.Access) error {
	archive, err := os.ReadFile(content)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil { // keeps the host's users out
		return err
	}
	if err := os.RemoveAll(at); err != nil {
		return err
	}
	return configtree.Unpack(archive, at, access)
}
