package volumes

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// scratchCopy returns the directory that replaces a named volume in all containers of a backup test. It is among the
// mounts of the main container, so it is removed with the task, and no report, snapshot or backup includes it.
func (s *Store) scratchCopy(containerID, name string) (directory, error) {
	if err := spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}); err != nil {
		return "", err
	}
	parent := filepath.Join(s.mountDir(pod.TaskID(containerID), 0), "scratch")
	return directory(filepath.Join(parent, name)), os.MkdirAll(parent, 0o700)
}

// RestoreScratch restores a backup to the scratch copy of a backup test's task. It reports whether any of the subpaths
// has a file with content. The empty subpath is the entire volume.
func (s BackupServer) RestoreScratch(ctx context.Context, taskID string, t *nodepb.RestoreVolumesRequest_Target, subpaths []string) (hasData bool, _ error) {
	v, err := s.Store.scratchCopy(taskID, t.GetVolume().GetSpec().GetName())
	if err == nil {
		_, err = s.Store.ensure(v, &clusterpb.VolumeSpec{})
	}
	if err == nil {
		err = s.fill(ctx, v, t, func(_, _ int64) error { return nil })
	}
	if err != nil {
		return false, err
	}
	root, err := os.OpenRoot(v.data())
	if err != nil {
		return false, err
	}
	defer root.Close()
	for _, subpath := range subpaths {
		hasData = hasData || hasContent(root.FS(), path.Clean(subpath))
	}
	return hasData, nil
}

// hasContent reports whether a tree has a readable file that is not empty.
func hasContent(tree fs.FS, dir string) (found bool) {
	_ = fs.WalkDir(tree, dir, func(_ string, entry fs.DirEntry, err error) error { // the callback returns no error
		if err == nil && entry.Type().IsRegular() {
			info, err := entry.Info()
			found = err == nil && info.Size() > 0
		}
		if found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}
