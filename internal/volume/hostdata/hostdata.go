// Package hostdata identifies the bind mounts that tie a task to data on its node.
package hostdata

import (
	"path"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const (
	// AllowSplitLabel is the label of a service whose tasks may have other data on each node. Its value is "true", or a
	// comma-separated list of the targets of bind mounts and volumes.
	AllowSplitLabel = "muster.allow-split"
	// AllowSplitAnnotation sets AllowSplitLabel for a Kubernetes workload.
	AllowSplitAnnotation = "muster.kubernetes.io/allow-split"
	// ProjectBindsLabel is the label of a service that mounts directories of its stack's project. Its value is a
	// comma-separated list of the targets of those bind mounts.
	ProjectBindsLabel = "muster.project-binds"
	// OmittedBindsLabel is the label of a service that has lost optional bind mounts, because no node had their sources. Its
	// value is a comma-separated list of their targets. It keeps the decision for a deploy that cannot query the nodes.
	OmittedBindsLabel = "muster.omitted-binds"
)

// hostPaths describe the host itself. Files often mount them without ":ro".
var hostPaths = strings.Fields( //nolint:gochecknoglobals // a constant
	"/ /tmp /etc/group /etc/hostname /etc/hosts /etc/localtime /etc/machine-id /etc/passwd /etc/resolv.conf /etc/ssl/certs " +
		"/etc/timezone /lib/modules /usr/bin/docker /usr/share/zoneinfo /var/lib/docker /var/lib/docker/containers /var/lib/docker/volumes /var/log")

// Dir identifies the directory in which a task stores data through a bind mount. It is comparable.
type Dir struct {
	// Source is the host path, with its templates.
	Source string
	// Slot is 0 unless the path depends on the task's slot.
	Slot uint32
}

// Of returns the directories that a task writes to and that its replacement needs. A global task has none, because it
// never changes its node.
func Of(t *clusterpb.Task) (all []Dir) {
	if t.GetSlotNodeId() != "" {
		return nil
	}
	for _, source := range spec.WritableBinds(t.GetSpec()) {
		uses := func(field string) bool { return strings.Contains(source, field) }
		switch {
		case slices.Contains(hostPaths, source):
		case slices.ContainsFunc([]string{".Node.", ".Task.ID", ".Task.Name", ".Task.ShortID", ".Task.IP"}, uses):
		case uses(".Task."):
			all = append(all, Dir{source, t.GetSlot()})
		default:
			all = append(all, Dir{Source: source})
		}
	}
	return all
}

// IsFixedDir reports whether a mount, even if read-only, binds a path that can hold data and is the same for all tasks.
func IsFixedDir(m *clusterpb.Mount) bool {
	writable := &clusterpb.ContainerSpec{Mounts: []*clusterpb.Mount{{Source: m.GetSource()}}}
	dirs := Of(&clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{writable}}})
	return len(dirs) > 0 && !strings.Contains(dirs[0].Source, "{{")
}

// Lists reports whether a label of a service is "true" or has the mount's target.
func Lists(s *clusterpb.ServiceSpec, label string, m *clusterpb.Mount) bool {
	return slices.ContainsFunc(strings.Split(s.GetLabels()[label], ","), func(entry string) bool {
		return entry == "true" || strings.TrimSpace(entry) == spec.MountPath(m)
	})
}

// Within reports whether a clean path is dir or below it.
func Within(source, dir string) bool { return source == dir || strings.HasPrefix(source, dir+"/") }

// IsSourceOf reports whether a mount is a bind mount of the directory.
func (d Dir) IsSourceOf(m *clusterpb.Mount) bool {
	return m.GetBind() != nil && path.Clean(m.GetBind().GetSource()) == d.Source
}

// Started reports whether a task has run a process, and may therefore have written to its mounts.
func Started(t *clusterpb.Task) bool {
	return t.GetRunningAt() != nil || pod.MainStatus(t.GetStatus()).GetStartedAt() != nil
}
