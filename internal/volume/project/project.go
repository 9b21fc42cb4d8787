// Package project identifies the volumes that replace the data paths of a Compose project, such as ./data. See
// convert/compose/DESIGN.md.
package project

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Label marks such a volume and its mounts. Its value is the path: clean, with slashes, and relative to the directory of
// the first compose file, unless it is [IsOutside].
const Label = "muster.project-path"

// Home is the first element of a path in the client's home directory.
const Home = "~"

// IsOutside reports whether a path is absolute, or starts with [Home].
func IsOutside(path string) bool {
	first, _, _ := strings.Cut(path, "/")
	return first == Home || strings.HasPrefix(path, "/")
}

var notInName = lazyregexp.New(`[^a-zA-Z0-9_]+`)

// VolumeName returns the name of the volume for a directory, or for a single file. The name is the same on every client.
// The hash separates it from the volumes that a file declares, and from the volumes of similar paths.
func VolumeName(stack, path string, isFile bool) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%t", stack, path, isFile))
	readable := strings.Trim(notInName().ReplaceAllString(path, "-"), "-")
	if readable == "" {
		readable = "project"
	}
	return fmt.Sprintf("%.55s-%x", stack+"_"+readable, sum[:4])
}

// PathOf returns the path that a volume replaces, or "" for any other volume.
func PathOf(v *clusterpb.VolumeSpec) string { return v.GetLabels()[Label] }

// IsMount reports whether a mount replaces a bind mount of a project's path.
func IsMount(m *clusterpb.Mount) bool { return PathOf(m.GetVolume().GetVolume()) != "" }

// Display returns a path as compose files write it.
func Display(path string) string {
	if path == "." || path == ".." || strings.HasPrefix(path, "../") || IsOutside(path) {
		return path
	}
	return "./" + path
}

// OpenMode is the initial mode of such a volume. With a bind mount, the user would set the owner by hand, to a UID that
// may be known only to the image's entrypoint. Kubernetes creates an emptyDir with this mode for the same reason.
const OpenMode fs.FileMode = 0o777
