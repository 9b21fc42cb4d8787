package testrun

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
)

// specialFileDepth limits the search for sockets in a bind mount, which may have millions of files.
const specialFileDepth = 3

// isolateMounts edits a spec so that the task can write to no file of the host. The volume store does the same for named
// volumes. It returns the targets of the mounts that are empty, unlike those of the service.
func isolateMounts(t *clusterpb.TaskSpec, restored []*nodepb.RestoreVolumesRequest_Target) (empty []string, _ error) {
	for _, m := range pod.Mounts(t) {
		name := m.GetVolume().GetVolume().GetName()
		isRestored := func(r *nodepb.RestoreVolumesRequest_Target) bool { return r.GetVolume().GetSpec().GetName() == name }
		switch {
		case m.GetBind() != nil:
			if err := isolateBind(m); err != nil {
				return nil, err
			}
			if m.GetBind() == nil {
				empty = append(empty, m.GetTarget())
			}
		case name != "" && !slices.ContainsFunc(restored, isRestored):
			m.GetVolume().CreateSubpath = m.GetVolume().GetSubpath() != ""
			empty = append(empty, m.GetTarget())
		}
	}
	slices.Sort(empty)
	return slices.Compact(empty), nil
}

// isolateBind keeps a file or a read-only directory, which is usually configuration. It replaces a writable directory
// with an empty one. It also replaces a socket or a device, and a directory such as /run that contains one, because a
// read-only mount would not protect it.
func isolateBind(m *clusterpb.Mount) error {
	source := m.GetBind().GetSource()
	info, err := os.Stat(source)
	switch {
	case err != nil:
		return fmt.Errorf("bind mount at %s: %w", m.GetTarget(), err)
	case info.Mode().IsRegular(), info.IsDir() && m.GetReadOnly() && !hasSpecialFile(source, specialFileDepth):
		m.ReadOnly, m.Source = true, &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: source, Recursion: clusterpb.BindMount_RECURSION_DISABLED}}
	default:
		m.Source = &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: fmt.Sprintf("bind-%.8x", sha256.Sum256([]byte(source)))}}
	}
	return nil
}

// hasSpecialFile reports whether a directory has a socket, a pipe or a device within a number of levels.
func hasSpecialFile(dir string, depth int) bool {
	entries, _ := os.ReadDir(dir) // an unreadable directory is also unreadable for the task
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		if e.IsDir() {
			return depth > 1 && hasSpecialFile(filepath.Join(dir, e.Name()), depth-1)
		}
		return e.Type()&(os.ModeSocket|os.ModeNamedPipe|os.ModeDevice) != 0
	})
}

// subpathsOf returns the parts of a volume that a task mounts.
func subpathsOf(t *clusterpb.TaskSpec, name string) (subpaths []string) {
	for _, m := range pod.Mounts(t) {
		if m.GetVolume().GetVolume().GetName() == name {
			subpaths = append(subpaths, m.GetVolume().GetSubpath())
		}
	}
	return subpaths
}

// commandContainer returns the index of the container that runs the command: the first one that keeps running and
// writes to the volume, or else the main container.
func commandContainer(t *clusterpb.TaskSpec, name string) int {
	return max(0, slices.IndexFunc(t.GetContainers(), func(c *clusterpb.ContainerSpec) bool {
		return c.GetRole() != pod.Init && slices.ContainsFunc(c.GetMounts(), func(m *clusterpb.Mount) bool {
			return m.GetVolume().GetVolume().GetName() == name && !m.GetReadOnly()
		})
	}))
}
