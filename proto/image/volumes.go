package image

import (
	"path"
	"slices"
	"strings"
	"unicode"
)

// maxVolumeBytes limits the total length of an image's volume paths in the cluster state.
const maxVolumeBytes = 2 << 10

// Volumes returns the paths that an image's configuration declares as volumes, absolute and
// clean, outer before inner ones.
func Volumes(declared map[string]struct{}) (paths []string) {
	for p := range declared {
		if p = path.Clean("/" + p); p != "/" {
			paths = append(paths, p)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// RecordedVolumes is Volumes for the cluster state. It returns nil, as for unknown volumes, if the
// paths are too long or not printable.
func RecordedVolumes(declared map[string]struct{}) []string {
	paths := Volumes(declared)
	if all := strings.Join(paths, ""); len(all) > maxVolumeBytes || strings.ContainsFunc(all, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil
	}
	return paths
}
