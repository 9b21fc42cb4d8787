package image

import (
	"path"
	"slices"
	"strings"
	"unicode"
)

// maxVolumeBytes limits the total length of an image's volume paths in the cluster state.
const maxVolumeBytes = 2 << 10

// Volumes returns the paths that an image's configuration declares as volumes. The paths are absolute and
// clean, and parents come before their children.
func Volumes(declared map[string]struct{}) (paths []string) {
	for p := range declared {
		if p = path.Clean("/" + p); p != "/" {
			paths = append(paths, p)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// RecordedVolumes is like Volumes, for storing in the cluster state. If the paths are too long or not
// printable, it returns nil, which means that the volumes are unknown.
func RecordedVolumes(declared map[string]struct{}) []string {
	paths := Volumes(declared)
	if all := strings.Join(paths, ""); len(all) > maxVolumeBytes || strings.ContainsFunc(all, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil
	}
	return paths
}
