package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/volumes"
)

// createMountPoints creates the mount points that runc cannot create, because they are inside a read-only mount. It
// writes only to volumes in the state directory. In any other read-only mount, a missing mount point is an error.
func createMountPoints(store *volumes.Store, own []resolvedMount, all []specs.Mount) error {
	for _, m := range all {
		outer := enclosingMount(all, m.Destination)
		i := slices.IndexFunc(own, func(o resolvedMount) bool { return spec.MountPath(o.Mount) == outer })
		if i < 0 || !own[i].isReadOnlyBind() {
			continue
		}
		mayCreate := own[i].GetPod() != nil || own[i].GetVolume() != nil && !volumes.IsForeign(store, own[i].at)
		if err := createMountPoint(own[i].at, strings.TrimPrefix(m.Destination, outer+"/"), m, mayCreate); err != nil {
			return fmt.Errorf("mount at %s, inside the read-only mount at %s: %w", m.Destination, outer, err)
		}
	}
	return nil
}

// enclosingMount returns the destination of the innermost mount that contains a path, or "" for the root file system.
func enclosingMount(all []specs.Mount, target string) (destination string) {
	for _, m := range all {
		if strings.HasPrefix(target, m.Destination+"/") && len(m.Destination) > len(destination) {
			destination = m.Destination
		}
	}
	return destination
}

// isReadOnlyBind reports whether m is already completely read-only when runc mounts other mounts inside it.
func (m resolvedMount) isReadOnlyBind() bool {
	return m.GetImage() != nil ||
		m.GetReadOnly() && m.GetTmpfs() == nil && m.GetBind().GetRecursion() != clusterpb.BindMount_RECURSION_WRITABLE
}

// createMountPoint creates the mount point for m below dir, unless it exists. The mount point is a file or a directory.
// createMountPoint ignores a path that it cannot inspect, including a symlink that leads out of dir. runc later
// resolves such a symlink inside the container, and reports any other problem with the path.
func createMountPoint(dir, name string, m specs.Mount, mayCreate bool) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil // runc reports the problem
	}
	defer root.Close()
	if _, err := root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if !mayCreate {
		return fmt.Errorf("%s must already exist in the source of that mount: %w", name, errdefs.ErrInvalidArgument)
	}
	if source, err := os.Stat(m.Source); m.Type != "bind" || err == nil && source.IsDir() {
		return root.MkdirAll(name, 0o755)
	}
	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) { // another replica created it
		return nil
	}
	if err != nil {
		return err
	}
	return f.Close()
}
