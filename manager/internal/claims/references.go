package claims

import (
	"slices"
	"strings"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// Volumes returns the volumes that the tasks of a service mount. {{.Service.Name}} is expanded. A name with any other
// template becomes a pattern: the text before the template, followed by *.
func Volumes(service string, t *clusterpb.TaskSpec) (all []*clusterpb.VolumeSpec) {
	for _, m := range pod.Mounts(t) {
		v := m.GetVolume().GetVolume()
		if v == nil {
			continue
		}
		all = append(all, &clusterpb.VolumeSpec{Name: Pattern(service, v.GetName()), Labels: v.GetLabels(), Options: v.GetOptions()})
	}
	return all
}

// Pattern returns the name that [Volumes] gives to one mount of a service.
func Pattern(service, template string) string {
	name, _, open := strings.Cut(strings.ReplaceAll(template, "{{.Service.Name}}", service), "{{")
	if open {
		return strings.TrimSpace(name) + "*" // "{{-" removes the spaces before it
	}
	return name
}

// Overlap reports whether two names or patterns of [Volumes] can match the same name.
func Overlap(a, b string) bool {
	startA, openA := strings.CutSuffix(a, "*")
	startB, openB := strings.CutSuffix(b, "*")
	return a != "" && b != "" && (a == b || openA && strings.HasPrefix(startB, startA) || openB && strings.HasPrefix(startA, startB))
}

// References returns the volumes, networks, secrets and configs that a task spec names. Only the volume
// references have labels, which come from the mount.
func References(service string, t *clusterpb.TaskSpec) (all []access.Object) {
	for _, v := range Volumes(service, t) {
		if v.GetName() != "" {
			all = append(all, access.ObjectOf(event.Volume, v))
		}
	}
	for _, a := range t.GetNetworks() {
		if a.GetNetwork() != network.None {
			all = append(all, access.Object{Kind: event.Network, Name: a.GetNetwork()})
		}
	}
	for _, c := range t.GetContainers() {
		for _, f := range c.GetFiles() {
			all = append(all, access.Object{Kind: file.Word(f.GetKind()), Name: f.GetName()})
		}
	}
	return all
}

// Contains reports whether one of the references has the kind and the exact name of o.
func Contains(references []access.Object, o access.Object) bool {
	return slices.ContainsFunc(references, func(r access.Object) bool { return r.Kind == o.Kind && r.Name == o.Name })
}

// Fallback returns the task spec that the service returns to if its rollout fails, or nil.
func Fallback(svc *clusterpb.Service) *clusterpb.TaskSpec {
	if is := svc.GetUpdate().GetState(); rollout.IsOver(is) || rollout.IsRollback(is) {
		return nil
	}
	return rollout.Retreat(svc).GetSpec().GetTask()
}

// Specs returns the task specs that a service's tasks have now, or could get automatically without another user
// request. The first is the current spec; the second is the [Fallback], which may be nil.
func Specs(st *state.State, svc *clusterpb.Service) []*clusterpb.TaskSpec {
	specs := []*clusterpb.TaskSpec{svc.GetSpec().GetTask(), Fallback(svc)}
	for _, t := range outdatedTasks(st, svc) {
		specs = append(specs, t.GetSpec())
	}
	return specs
}

// Files returns the revisions of the secrets and configs in all [Specs] of a service.
func Files(st *state.State, svc *clusterpb.Service) []*clusterpb.ResolvedFile {
	files := slices.Clone(svc.GetFiles())
	if Fallback(svc) != nil {
		files = append(files, rollout.Retreat(svc).GetFiles()...)
	}
	for _, t := range outdatedTasks(st, svc) {
		files = append(files, t.GetFiles()...)
	}
	return files
}

// outdatedTasks returns one unfinished task of each earlier spec version.
func outdatedTasks(st *state.State, svc *clusterpb.Service) (tasks []*clusterpb.Task) {
	seen := map[uint64]bool{svc.GetSpecVersion(): true}
	for t := range st.TasksOf(svc.GetId()) {
		if !seen[t.GetSpecVersion()] && !lifecycle.Ended(t.GetStatus().GetState()) {
			tasks, seen[t.GetSpecVersion()] = append(tasks, t), true
		}
	}
	return tasks
}
