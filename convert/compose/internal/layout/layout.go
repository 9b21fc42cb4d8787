// Package layout decides which paths of a project are stored in volumes, and which are uploaded. See ../../DESIGN.md.
package layout

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/pod"
)

// Mount is a bind mount of a relative path, or of another path that is treated like one.
type Mount struct {
	// Source is the path. A final slash marks a directory.
	Source, Target string
	ReadOnly       bool
}

// Path returns the form of a source that is the same on every client. This package uses it for all paths.
func Path(source string) string { return path.Clean(filepath.ToSlash(source)) }

// Input is a project and the state of its stack.
type Input struct {
	// Dir is the project's directory, and Home is the user's.
	Stack, Dir, Home string
	Mounts           []Mount
	// Data and Upload are the paths for which the user has made the decision.
	Data, Upload []string
	Deployed     project.Deployed
	// Copies has the deployed upload of each path that has one.
	Copies map[string][]byte
}

// Layout is the result of the decisions.
type Layout struct {
	in Input
	// mounts has the mounts of each path.
	mounts map[string][]Mount
	// roots has the volume of each path that has its own.
	roots map[string]*project.Volume
}

// New decides for each path. The cluster's state takes precedence over the client's files, which differ between clients.
func New(in Input) *Layout {
	l := &Layout{in: in, mounts: make(map[string][]Mount), roots: make(map[string]*project.Volume)}
	for _, p := range in.Data {
		l.mounts[p] = nil
	}
	for _, m := range in.Mounts {
		l.mounts[Path(m.Source)] = append(l.mounts[Path(m.Source)], m)
	}
	paths := slices.SortedFunc(maps.Keys(l.mounts), parentsFirst)
	l.addStoredRoots(paths)
	// The data in a subdirectory is no evidence about its parent, so children are examined first.
	data := slices.Collect(maps.Keys(l.roots))
	for _, p := range slices.Backward(paths) {
		if l.rootOf(p) == nil && l.isData(p, relativeTo(p, data)) {
			data = append(data, p)
		}
	}
	for _, p := range paths {
		if slices.Contains(data, p) && l.rootOf(p) == nil {
			l.addRoot(p, l.isFile(p))
		}
	}
	return l
}

func parentsFirst(a, b string) int {
	switch {
	case a == b:
		return 0
	case a == ".":
		return -1
	case b == ".":
		return 1
	}
	return strings.Compare(a, b)
}

// relativeTo returns the paths that are below parent, relative to it.
func relativeTo(parent string, paths []string) (found []string) {
	for _, p := range paths {
		if rest, ok := below(p, parent); ok {
			found = append(found, rest)
		}
	}
	slices.Sort(found)
	return found
}

// addStoredRoots finds the volumes that earlier deploys created. A restored volume may lack its label, so the names of
// the mounted paths and of their parents are tried too.
func (l *Layout) addStoredRoots(mounted []string) {
	candidates := make(map[string]bool)
	for _, v := range l.in.Deployed.Volumes {
		candidates[v.Path] = true
	}
	for _, p := range mounted {
		for ; path.Base(p) != ".." && p != path.Dir(p); p = path.Dir(p) {
			candidates[p] = true
		}
		candidates[p] = true
	}
	for p := range candidates {
		for _, isFile := range []bool{true, false} {
			_, exists := l.in.Deployed.Volumes[project.VolumeName(l.in.Stack, p, isFile)]
			if exists && !slices.Contains(l.in.Upload, p) {
				l.addRoot(p, isFile)
			}
		}
	}
}

// IsStored reports whether earlier deploys have stored a path in a volume, or have uploaded files for it. tree is the
// deployed upload, if there is one.
func IsStored(stack, p string, deployed project.Deployed, tree []byte) bool {
	l := &Layout{in: Input{Stack: stack, Deployed: deployed}, roots: make(map[string]*project.Volume)}
	l.addStoredRoots([]string{p})
	return l.rootOf(p) != nil || HasContent(tree)
}

func (l *Layout) addRoot(p string, isFile bool) {
	name := project.VolumeName(l.in.Stack, p, isFile)
	l.roots[p] = &project.Volume{Name: name, Path: p, IsFile: isFile, Used: l.in.Deployed.Volumes[name].Used, Local: l.abs(p)}
}

// rootOf returns the volume of the path or of its nearest parent, or nil.
func (l *Layout) rootOf(p string) (nearest *project.Volume) {
	for _, root := range l.roots {
		if within(p, root.Path) && (nearest == nil || within(root.Path, nearest.Path)) {
			nearest = root
		}
	}
	return nearest
}

// isData decides for a path that is in no volume yet. skip has the data paths below it.
func (l *Layout) isData(p string, skip []string) bool {
	switch {
	case slices.Contains(l.in.Data, p):
		return true
	case slices.Contains(l.in.Upload, p), l.hasCopy(p), !l.isWritten(p):
		return false
	case l.isFile(p):
		return isDataFile(path.Base(p))
	}
	found := l.inspectContent(p, skip)
	return !found.hasFiles || !l.mayUpload(p) || l.looksLikeData(p, found)
}

func (l *Layout) isWritten(p string) bool {
	return slices.ContainsFunc(l.mounts[p], func(m Mount) bool { return !m.ReadOnly })
}

func (l *Layout) looksLikeData(p string, found local) bool {
	anyTarget := func(is func(string) bool) bool {
		return slices.ContainsFunc(l.mounts[p], func(m Mount) bool { return is(path.Clean(m.Target)) })
	}
	// Projects also ship code and configuration below ./volumes, so a parent's name is not enough.
	hasDataNames := hasDataName(p) || hasDataParent(p) && found.mayHaveState || anyTarget(hasDataName)
	// Docker creates a missing directory as root, and an entrypoint changes its owner in order to write to it.
	hasHints := !anyTarget(isConfigTarget) && (hasDataNames || ownersDiffer(l.abs(p), l.in.Dir))
	return anyTarget(isDataTarget) || !found.isSource && (found.database != "" || found.unreadable || found.large || hasHints)
}

// isFile reports whether a path is a file on the client. If it is missing, its names decide.
func (l *Layout) isFile(p string) bool {
	if exists, isDir := stat(l.abs(p)); exists {
		return !isDir
	}
	if slices.ContainsFunc(l.mounts[p], func(m Mount) bool { return strings.HasSuffix(m.Source, "/") }) {
		return false
	}
	return IsFileName(p) || slices.ContainsFunc(l.mounts[p], func(m Mount) bool { return IsFileName(m.Target) })
}

// hasCopy reports whether the stack has an upload of the path. An empty directory does not count: it only stood in for
// a path that no service wrote to.
func (l *Layout) hasCopy(p string) bool { return HasContent(l.in.Copies[p]) }

// Location is a place in a volume.
type Location struct {
	Volume *project.Volume
	// Subpath is empty for the entire volume.
	Subpath string
	IsFile  bool
}

// Locate returns the place of a path. It returns false if the path is uploaded.
func (l *Layout) Locate(p string) (Location, bool) {
	root := l.rootOf(p)
	switch {
	case root == nil, slices.Contains(l.in.Upload, p):
		return Location{}, false
	case root.IsFile:
		return Location{Volume: root, Subpath: path.Base(root.Path), IsFile: true}, p == root.Path
	case p == root.Path:
		return Location{Volume: root}, true
	}
	at := Location{Volume: root, IsFile: l.isFile(p)}
	at.Subpath, _ = below(p, root.Path)
	if isFile, ok := l.deployedAs(at); ok {
		at.IsFile = isFile
		return at, true
	}
	isConfiguration := l.hasCopy(p) || at.IsFile && !isDataFile(path.Base(p))
	return at, !isConfiguration || slices.Contains(l.in.Data, p)
}

// deployedAs reports whether a service already mounts a subpath, and whether as a file.
func (l *Layout) deployedAs(at Location) (isFile, ok bool) {
	for _, svc := range l.in.Deployed.Objects.GetServices() {
		for _, m := range pod.Mounts(svc.GetSpec().GetTask()) {
			if v := m.GetVolume(); v.GetVolume().GetName() == at.Volume.Name && v.GetSubpath() == at.Subpath {
				return !v.GetCreateSubpath(), true
			}
		}
	}
	return false, false
}

// Nested is a path below a mounted directory that is stored elsewhere.
type Nested struct {
	// Path is relative to the project, and Below to the directory.
	Path, Below string
}

// Nested returns the paths that a mount of a directory must show in addition: the volumes below it, and the uploads in
// those volumes or in its own.
func (l *Layout) Nested(dir string) (all []Nested) {
	paths := slices.Concat(slices.Collect(maps.Keys(l.roots)), slices.Collect(maps.Keys(l.mounts)))
	slices.Sort(paths)
	for _, p := range slices.Compact(paths) {
		rest, isBelow := below(p, dir)
		if !isBelow {
			continue
		}
		_, inVolume := l.Locate(p)
		if l.roots[p] != nil || !inVolume && l.rootOf(p) != nil {
			all = append(all, Nested{Path: p, Below: rest})
		}
	}
	return all
}

// Hides returns the volume whose data an upload of the path would newly cover, or nil.
func (l *Layout) Hides(p string) *project.Volume {
	if root := l.rootOf(p); root != nil && root.Used && !l.hasCopy(p) {
		return root
	}
	return nil
}

// Describe returns a volume with the content that the client has for it.
func (l *Layout) Describe(root *project.Volume) project.Volume {
	v := *root
	v.Excluded = l.rootsBelow(v.Path)
	var uploads []string
	for _, n := range l.Nested(v.Path) {
		uploads = append(uploads, n.Below)
	}
	found := l.inspectContent(v.Path, uploads)
	switch {
	case !found.hasFiles:
		mounted := relativeTo(v.Path, slices.Collect(maps.Keys(l.mounts)))
		v.Directories = slices.DeleteFunc(found.directories, func(dir string) bool {
			return dir == "." || slices.ContainsFunc(mounted, func(p string) bool { return within(p, dir) })
		})
	case v.IsFile, slices.Contains(l.in.Data, v.Path), !l.mayUpload(v.Path), l.looksLikeData(v.Path, found):
		v.Content = project.Data
	default:
		v.Content = project.Files
	}
	return v
}

func (l *Layout) rootsBelow(dir string) []string {
	return relativeTo(dir, slices.Collect(maps.Keys(l.roots)))
}

// Overlaps reports whether one of two paths is the other or is below it.
func Overlaps(a, b string) bool { return within(a, b) || within(b, a) }
