package spec

import (
	"cmp"
	"path"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// SingleWriterStorage describes the writable volumes and bind mounts that only one task uses at a time. The task's
// replacement reuses this storage, but other replicas do not share it. Examples of descriptions are "volume data" and
// "bind mount /srv/data". Templates are not expanded.
func SingleWriterStorage(s *clusterpb.ServiceSpec) (names []string) {
	for _, m := range pod.Mounts(s.GetTask()) {
		name := storageName(m)
		location := name + m.GetVolume().GetSubpath()
		uses := func(field string) bool { return strings.Contains(location, ".Task."+field) }
		perTask := uses("ID") || uses("Name") || uses("ShortID") || uses("IP")
		shared := !IsGlobal(s) && Replicas(s) > 1 && !uses("Slot") && !uses("Ordinal")
		if name != "" && !m.GetReadOnly() && !perTask && !shared && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// HasWritableStorage reports whether a task can write to a volume, or to a bind mount that stores data.
func HasWritableStorage(t *clusterpb.TaskSpec) bool {
	return slices.ContainsFunc(pod.Mounts(t), func(m *clusterpb.Mount) bool {
		return !m.GetReadOnly() && (m.GetVolume() != nil || storageName(m) != "")
	})
}

// WritableBinds returns the host paths of the bind mounts in which a task can store data. Templates are not expanded.
func WritableBinds(t *clusterpb.TaskSpec) (paths []string) {
	for _, m := range pod.Mounts(t) {
		if m.GetBind() != nil && !m.GetReadOnly() && storageName(m) != "" {
			paths = append(paths, path.Clean(m.GetBind().GetSource()))
		}
	}
	return paths
}

// storageName names the source of a mount if it stores data that outlives a task, else "".
func storageName(m *clusterpb.Mount) string {
	if b := m.GetBind(); b != nil && !isHostInterface(path.Clean(b.GetSource())) {
		return "bind mount " + path.Clean(b.GetSource())
	}
	v := m.GetVolume().GetVolume()
	if source := cmp.Or(v.GetName(), v.GetOptions()["device"]); source != "" && v.GetOptions()["type"] != "tmpfs" {
		return "volume " + source
	}
	return ""
}

// isHostInterface reports whether a path is, by convention, a socket or a kernel interface. It uses only
// the path, because managers cannot inspect the file.
func isHostInterface(source string) bool {
	return path.Ext(source) == ".sock" ||
		slices.ContainsFunc([]string{"/dev", "/proc", "/sys", "/run", "/var/run"}, func(dir string) bool { return within(source, dir) })
}
