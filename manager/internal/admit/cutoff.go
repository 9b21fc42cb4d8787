package admit

import (
	"fmt"
	"path"
	"slices"

	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/raftstore/state"
)

// ToConfirm returns the warnings about a change that cuts an application off from its users or its data. That is
// usually the effect of a forgotten file or flag.
func (r Result) ToConfirm() (warnings []string) {
	for _, o := range slices.Concat(lastRoutes(r), perService(movedMountWarnings)(r), perService(passwordWarnings)(r)) {
		warnings = append(warnings, o.Text.String())
	}
	return warnings
}

// lastRoutes warns about each host that a change leaves without a route. A command that only removes a service or a
// stack is expected to do that.
func lastRoutes(r Result) (all []Objection) {
	var changed []*clusterpb.Service
	if isDeploy := len(r.Change.GetChangeStack().GetRevisions()) > 0; isDeploy {
		changed = slices.Clone(r.Removed)
	}
	for _, s := range r.Services {
		changed = append(changed, s.Old)
	}
	lost := make(map[string]bool)
	for _, old := range changed {
		for _, route := range old.GetSpec().GetRoutes() {
			host, _ := r.After.Host(route.GetHost())
			if len(host.GetRoutes()) > 0 || lost[route.GetHost()] {
				continue
			}
			lost[route.GetHost()] = true
			name := old.GetSpec().GetName()
			text := fmt.Sprintf("host %s loses its last route: to keep it online, keep the route of service %s", route.GetHost(), name)
			all = append(all, about(state.KindService, name, []string{text})...)
		}
	}
	return all
}

// movedMountWarnings warns about each target at which a service's data is replaced with another source.
func movedMountWarnings(r Result, s Service) (warnings []string) {
	for _, old := range s.Old.GetSpec().GetTask().GetContainers() {
		for _, m := range old.GetMounts() {
			from, to := describeSource(m), sourceAt(s.New.GetSpec().GetTask(), old.GetName(), m.GetTarget())
			if to != "" && to != from && hasLiveData(r.Before, s.Old, old.GetName(), m) {
				warnings = append(warnings, fmt.Sprintf("service %s: the mount at %s moves from %s to %s, "+
					"and the data stays behind: to keep using it, keep the previous source", s.New.GetSpec().GetName(), m.GetTarget(), from, to))
			}
		}
	}
	return warnings
}

// sourceAt describes the source that a container has at a target. It returns "" if there is none.
func sourceAt(t *clusterpb.TaskSpec, container, target string) string {
	for _, c := range t.GetContainers() {
		if c.GetName() != container {
			continue
		}
		for _, m := range c.GetMounts() {
			if path.Clean(m.GetTarget()) == path.Clean(target) {
				return describeSource(m)
			}
		}
		for _, f := range c.GetFiles() {
			if f.GetKind() == file.Config && path.Join("/", f.GetTarget()) == path.Clean(target) {
				return "a config"
			}
		}
	}
	return ""
}

func describeSource(m *clusterpb.Mount) string {
	switch v := m.GetVolume(); {
	case m.GetBind() != nil:
		return "the host path " + path.Clean(m.GetBind().GetSource())
	case v.GetVolume().GetName() != "":
		return "volume " + path.Join(v.GetVolume().GetName(), v.GetSubpath())
	}
	return "temporary storage"
}

// hasLiveData reports whether a mount of a service is writable and persistent, and its source has been in use.
func hasLiveData(st *state.State, svc *clusterpb.Service, container string, m *clusterpb.Mount) bool {
	v := m.GetVolume().GetVolume()
	isVolume := v.GetName() != "" && v.GetOptions()["type"] != "tmpfs"
	dirs := hostdata.Of(&clusterpb.Task{Spec: svc.GetSpec().GetTask()})
	isDataDir := slices.ContainsFunc(dirs, func(d hostdata.Dir) bool { return d.IsSourceOf(m) })
	if m.GetReadOnly() || !isVolume && !isDataDir {
		return false
	}
	for t := range st.TasksOf(svc.GetId()) {
		if hostdata.Started(t) && sourceAt(t.GetSpec(), container, m.GetTarget()) == describeSource(m) {
			return true
		}
	}
	return isVolume && len(state.VolumeHolders(st, v.GetName())) > 0
}
