package volumes

import (
	"os"
	"path"
	"strings"

	"github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// openProjectVolume lets every user write to a new volume that replaces a project's directory, and to the directories
// that lead to the mount's subpath.
func openProjectVolume(dir string, m *clusterpb.VolumeMount) error {
	empty, err := IsEmpty(dir)
	if err == nil && empty && project.IsUnclaimed(dir, 0o755) {
		err = os.Chmod(dir, project.OpenMode)
	}
	if err != nil || !m.GetCreateSubpath() {
		return err
	}
	subpath := ""
	for element := range strings.SplitSeq(m.GetSubpath(), "/") {
		subpath = path.Join(subpath, element)
		if err := createSubpath(dir, subpath); err != nil {
			return err
		}
	}
	return nil
}
