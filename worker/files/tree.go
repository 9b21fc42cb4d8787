package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/proto/configtree"
)

// unpack atomically extracts a directory tree to the given path.
func unpack(archive []byte, at string, access configtree.Access) error {
	if _, err := os.Lstat(at); !errors.Is(err, fs.ErrNotExist) {
		return err // keep an existing tree, because a container may have it mounted
	}
	half := at + ".half"
	if err := os.RemoveAll(half); err != nil {
		return err
	}
	if err := configtree.Unpack(archive, half, access); err != nil {
		return err
	}
	return os.Rename(half, at)
}

// AddMountPoints creates the mount points that other mounts need inside trees. The runtime cannot create them, because
// trees are mounted read-only. trees is the result of [Store.Make], and the parameter "others" lists the container's
// remaining mounts.
func AddMountPoints(trees, others []specs.Mount) error {
	for _, tree := range trees {
		for _, m := range slices.Concat(trees, others) {
			if name, inside := strings.CutPrefix(m.Destination, tree.Destination+"/"); inside {
				if err := addMountPoint(tree.Source, name, m); err != nil {
					return fmt.Errorf("create the mount point %s: %w", m.Destination, err)
				}
			}
		}
	}
	return nil
}

func addMountPoint(tree, name string, m specs.Mount) error {
	root, err := os.OpenRoot(tree) // links in a tree must not lead to the node's files
	if err != nil {
		return err
	}
	defer root.Close()
	if _, err := root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if info, err := os.Stat(m.Source); m.Type != "bind" || err != nil || info.IsDir() {
		return root.MkdirAll(name, 0o755)
	}
	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	return root.WriteFile(name, nil, 0o444)
}
