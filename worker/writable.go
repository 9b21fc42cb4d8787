package worker

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	continuity "github.com/containerd/continuity/fs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/proto/volume"
)

// resolveTimeout limits the wait for the file system, which hangs on a dead file server. After the timeout, paths are
// compared literally, without resolving symlinks.
const resolveTimeout = 2 * time.Second

// writableMount is a volume or bind mount that a task can write to.
type writableMount struct {
	// name is "volume data" or "bind mount /srv/data".
	name string
	// paths lists every path that refers to the mounted tree. A path that is not on the node's own file
	// system starts with a scheme instead of a slash, as in "nfs:server/export".
	paths []string
	// info identifies the directory itself, in case the host has mounted it at several paths. It may be
	// nil.
	info os.FileInfo
}

// overlaps reports whether the two mounts have files in common.
func (w writableMount) overlaps(other writableMount) bool {
	for _, a := range w.paths {
		if slices.ContainsFunc(other.paths, func(b string) bool { return containsPath(a, b) || containsPath(b, a) }) {
			return true
		}
	}
	return os.SameFile(w.info, other.info)
}

// containsPath reports whether the clean path p is dir or below it.
func containsPath(dir, p string) bool {
	return strings.HasPrefix(p+"/", strings.TrimSuffix(dir, "/")+"/")
}

// mountResolver finds the storage that tasks write to on this node.
type mountResolver struct {
	node   template.Node
	locate func(*clusterpb.VolumeSpec) (dir string, actual *clusterpb.VolumeSpec) // may be nil
}

// writables returns the writable volumes and bind mounts of all containers of a task.
func (r mountResolver) writables(t *clusterpb.Task) []writableMount {
	var written []writableMount
	for _, m := range r.writableMounts(t) {
		if b := m.GetBind(); b != nil {
			written = append(written, writableMount{name: "bind mount " + b.GetSource(), paths: []string{path.Clean(b.GetSource())}})
		} else if w := r.volume(m); len(w.paths) > 0 {
			written = append(written, w)
		}
	}
	if len(written) == 0 {
		return nil
	}
	resolved := make(chan []writableMount, 1)
	go func() { resolved <- followLinks(written) }()
	select {
	case list := <-resolved:
		return list
	case <-time.After(resolveTimeout):
		return written
	}
}

// writableMounts returns the mounts that are not read-only, with their templates expanded.
func (r mountResolver) writableMounts(t *clusterpb.Task) (mounts []*clusterpb.Mount) {
	for i, c := range t.GetSpec().GetContainers() {
		if len(c.GetMounts()) == 0 {
			continue
		}
		// A container whose templates cannot be expanded is rejected and mounts nothing.
		if expanded, err := spec.Expand(pod.Narrow(t, i), r.node); err == nil {
			mounts = append(mounts, pod.Mounts(expanded.GetSpec())...)
		}
	}
	return slices.DeleteFunc(mounts, (*clusterpb.Mount).GetReadOnly)
}

// volume returns the paths of a volume mount. There are none for other mounts, and for an
// anonymous volume on the node's disk.
func (r mountResolver) volume(m *clusterpb.Mount) writableMount {
	v, subpath := m.GetVolume().GetVolume(), m.GetVolume().GetSubpath()
	w := writableMount{name: "volume " + cmp.Or(v.GetName(), "at "+m.GetTarget())}
	if v.GetName() != "" {
		dir := "volume:" + v.GetName()
		if r.locate != nil {
			dir, v = r.locate(v)
		}
		w.paths = append(w.paths, path.Join(dir, subpath))
		if subpath != "" && !volume.IsExternal(v) && path.IsAbs(dir) {
			// The runtime resolves the links of a subpath within the volume.
			if target, err := continuity.RootPath(dir, subpath); err == nil {
				w.paths = append(w.paths, target)
			}
		}
	}
	if device := devicePath(v.GetOptions()); device != "" {
		w.paths = append(w.paths, path.Join(device, subpath))
	}
	return w
}

// devicePath returns the storage behind a volume with these options: a directory, an export or a block device. It
// returns "" if there is none. Volumes with different names can share that storage.
func devicePath(options map[string]string) string {
	device, flags := options["device"], strings.Split(options["o"], ",")
	switch {
	case slices.Contains(flags, "bind") || slices.Contains(flags, "rbind"):
		return device
	case !strings.Contains(device, "/"): // such as tmpfs: each mount is a new file system
		return ""
	case strings.HasPrefix(options["type"], "nfs"):
		server, export, _ := strings.Cut(device, ":/")
		for _, flag := range flags {
			if addr, ok := strings.CutPrefix(flag, "addr="); ok {
				server = cmp.Or(server, addr)
			}
		}
		return "nfs:" + server + "/" + export
	}
	return "device:" + device
}

// followLinks adds the targets of symbolic links, and drops mounts of sockets, pipes and
// character devices, which store no data.
func followLinks(written []writableMount) (list []writableMount) {
	for _, w := range written {
		aliases := slices.Clone(w.paths)
		for _, p := range w.paths {
			if !path.IsAbs(p) {
				continue
			}
			if target, err := filepath.EvalSymlinks(p); err == nil {
				aliases = append(aliases, target)
				w.info, _ = os.Stat(target) // nil if it was removed meanwhile
			}
		}
		if w.paths = aliases; w.info == nil || w.info.Mode()&(os.ModeSocket|os.ModeNamedPipe|os.ModeCharDevice) == 0 {
			list = append(list, w)
		}
	}
	return list
}
