package image

import (
	"path"
	"slices"
	"strings"
	"unicode"
)

// maxVolumeBytes bounds the paths of an image's volumes, together, in the cluster's state.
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

// RecordedVolumes is Volumes for the cluster's state: nil, as if they were not known, when
// they are too long or cannot be shown.
func RecordedVolumes(declared map[string]struct{}) []string {
	paths := Volumes(declared)
	if all := strings.Join(paths, ""); len(all) > maxVolumeBytes || strings.ContainsFunc(all, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil
	}
	return paths
}
