package restriction

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/manager/internal/claims"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// use is a spec or a task that can write to a volume.
type use struct {
	// writer may be unrestricted.
	writer *clusterpb.RestrictedWriter
	// isDeclared is true for the current spec of a service.
	isDeclared bool
}

func (u use) isStricterThan(other use) bool {
	return u.writer.GetService() != other.writer.GetService() && strictness(u.writer) > strictness(other.writer)
}

// usesOf returns the specs and the unfinished tasks that can write to a volume. A spec with a template counts only for the
// known writers, because a template matches many names that it never produces. For an anonymous volume, it must also
// yield the hash, because a deployer may have taken the writer's name before the volume was reported.
func usesOf(st *state.State, name string, known []*clusterpb.RestrictedWriter) (uses []use) {
	for svc := range st.Services() {
		s := svc.GetSpec()
		isKnown := slices.ContainsFunc(known, func(w *clusterpb.RestrictedWriter) bool { return w.GetService() == s.GetName() })
		matches := func(template string) bool {
			pattern := claims.Pattern(s.GetName(), template)
			return pattern == name || isKnown && claims.Overlap(pattern, name) && mayYield(s, template, name)
		}
		if slices.ContainsFunc(writableTemplates(s), matches) {
			uses = append(uses, use{writer: writerOfSpec(st, s), isDeclared: true})
		}
	}
	type version struct {
		service string
		number  uint64
	}
	seen := make(map[version]bool)
	for t := range st.Tasks() {
		if v := (version{t.GetServiceId(), t.GetSpecVersion()}); !seen[v] && isUnfinished(t) && slices.Contains(writtenVolumes(st, t), name) {
			seen[v] = true
			uses = append(uses, use{writer: writerOfTask(st, t)})
		}
	}
	return uses
}

func mayYield(s *clusterpb.ServiceSpec, template, name string) bool {
	if !anonymous.IsName(name) {
		return true
	}
	families, _ := anonymous.FamiliesOf(template, s.GetName(), s.GetLabels())
	return slices.ContainsFunc(families, func(f anonymous.Family) bool { return f.Has(name) })
}

func isUnfinished(t *clusterpb.Task) bool { return !lifecycle.Ended(t.GetStatus().GetState()) }

// declaredVolumes returns the names and patterns of the volumes that a spec mounts writable.
func declaredVolumes(s *clusterpb.ServiceSpec) (patterns []string) {
	for _, template := range writableTemplates(s) {
		patterns = append(patterns, claims.Pattern(s.GetName(), template))
	}
	return patterns
}

// adoptedVolumes returns the anonymous volumes that a spec mounts by name. Even a read-only mount deletes their origin.
func adoptedVolumes(service string, t *clusterpb.TaskSpec) (names []string) {
	for _, v := range claims.Volumes(service, t) {
		if anonymous.IsName(v.GetName()) {
			names = append(names, v.GetName())
		}
	}
	return names
}

// isAdopted reports whether a spec or an unfinished task mounts an anonymous volume by name.
func isAdopted(st *state.State, name string) bool {
	if !anonymous.IsName(name) {
		return false
	}
	for svc := range st.Services() {
		if slices.Contains(adoptedVolumes(svc.GetSpec().GetName(), svc.GetSpec().GetTask()), name) {
			return true
		}
	}
	for t := range st.Tasks() {
		if isUnfinished(t) && slices.Contains(adoptedVolumes(t.GetServiceName(), t.GetSpec()), name) {
			return true
		}
	}
	return false
}

// writableTemplates returns the names of the volumes that a spec mounts writable, as they were written.
func writableTemplates(s *clusterpb.ServiceSpec) (templates []string) {
	for _, m := range pod.Mounts(s.GetTask()) {
		if name := m.GetVolume().GetVolume().GetName(); name != "" && !m.GetReadOnly() {
			templates = append(templates, name)
		}
	}
	return templates
}

// writtenVolumes returns the volumes that an assigned task can write to, including its named anonymous volumes.
func writtenVolumes(st *state.State, t *clusterpb.Task) []string {
	n, isAssigned := st.Node(t.GetNodeId())
	if !isAssigned {
		return nil
	}
	names := spec.WritableVolumes(t, n)
	for _, v := range n.GetVolumes() {
		if origin := v.GetAnonymous(); origin != nil && pod.TaskID(origin.GetContainerId()) == t.GetId() {
			names = append(names, v.GetSpec().GetName())
		}
	}
	return names
}

// originalWriters infers the writer of an anonymous volume that has no record. It also covers a volume that has lost its
// origin, and a reserved name.
func originalWriters(st *state.State, name string) (writers []*clusterpb.RestrictedWriter) {
	service, isGenerated := anonymous.ServiceOf(name)
	if !isGenerated {
		return nil
	}
	if IsReserved(st, name) {
		return []*clusterpb.RestrictedWriter{{Service: service, AdminOnly: true}}
	}
	reported := reportedAnonymous(st, name)
	origin := reported.GetAnonymous()
	if t, exists := st.Task(pod.TaskID(origin.GetContainerId())); exists {
		return normalize([]*clusterpb.RestrictedWriter{writerOfTask(st, t)})
	}
	if reported == nil {
		for _, t := range tasksNamedIn(st, name) {
			writers = append(writers, writerOfTask(st, t))
		}
	}
	isCovered := false
	if svc, exists := st.ServiceByName(service); exists {
		isSameService := origin.GetServiceId() == "" || origin.GetServiceId() == svc.GetId()
		for _, r := range append(slices.Clip(svc.GetHistory()), rollout.Present(svc)) {
			writers = append(writers, writerOfSpec(st, r.GetSpec()))
			precedesVolume := !r.GetCreatedAt().AsTime().After(reported.GetCreatedAt().AsTime())
			isCovered = isCovered || isSameService && precedesVolume
		}
	}
	if origin != nil && !isCovered && !origin.GetUnprivileged() {
		writers = append(writers, &clusterpb.RestrictedWriter{Service: service, Stack: stack.Of(reported.GetSpec()), AdminOnly: true})
	}
	return normalize(writers)
}

// tasksNamedIn returns the tasks whose anonymous volumes can have a name.
func tasksNamedIn(st *state.State, name string) (tasks []*clusterpb.Task) {
	for t := range st.Tasks() {
		if strings.HasPrefix(name, pod.ShortName(t)+".") {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// IsReserved reports whether a name has the form of an anonymous volume's, and the cluster has no trace of its task or its
// data. A node may still have such a volume, or create it later.
func IsReserved(st *state.State, name string) bool {
	if _, recorded := state.VolumeRestriction(st, name); recorded || !anonymous.IsName(name) {
		return false
	}
	_, hasBackups := state.BackupSet(st, name)
	wasReported := hasBackups || len(state.VolumeHolders(st, name)) > 0 || len(state.VolumeCopies(st, name)) > 0
	return !wasReported && !hasTask(st, name)
}

// hasTask reports whether a name is that of a known anonymous volume of an existing task. A task in the same slot is not
// enough, because it may have succeeded a restricted one.
func hasTask(st *state.State, name string) bool {
	return slices.ContainsFunc(tasksNamedIn(st, name), func(t *clusterpb.Task) bool { return slices.Contains(anonymous.Names(t), name) })
}

// reportedAnonymous returns a node's report of an anonymous volume, or nil.
func reportedAnonymous(st *state.State, name string) *clusterpb.NodeVolume {
	for _, n := range state.VolumeHolders(st, name) {
		if v := volume.On(n, name); v.GetAnonymous() != nil {
			return v
		}
	}
	return nil
}
