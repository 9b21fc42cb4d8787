package admit

import (
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// hostPathUse is a service's bind mount of a directory that can hold data.
type hostPathUse struct {
	service *clusterpb.ServiceSpec
	source  string
	writes  bool
}

// sharedHostPaths warns if one service of a stack writes to a host path that others mount, and they can run on different
// nodes. The scheduler does not keep them together, because the path may be on a file server.
func sharedHostPaths(r Result) (all []Objection) {
	isChanged := func(u hostPathUse) bool {
		return slices.ContainsFunc(r.Services, func(s Service) bool { return s.New.GetSpec().GetName() == u.service.GetName() })
	}
	if len(r.Services) == 0 || stack.Of(r.Services[0].New.GetSpec()) == "" {
		return nil
	}
	var uses []hostPathUse
	for _, svc := range state.StackServices(r.After, stack.Of(r.Services[0].New.GetSpec())) {
		uses = append(uses, hostPathUses(svc.GetSpec())...)
	}
	reported := make(map[hostPathUse]bool)
	for _, writer := range uses {
		if !writer.writes || reported[writer] {
			continue
		}
		group := slices.DeleteFunc(slices.Clone(uses), func(u hostPathUse) bool {
			return !hostdata.Within(u.source, writer.source) && !hostdata.Within(writer.source, u.source)
		})
		var others []string
		for _, u := range group {
			reported[u] = true
			if name := u.service.GetName(); u.service != writer.service && !slices.Contains(others, name) {
				others = append(others, name)
			}
		}
		if len(others) == 0 || !slices.ContainsFunc(group, isChanged) || !maySeparate(r.After, group) {
			continue
		}
		name := writer.service.GetName()
		text := warning.Textf("service %s writes to the host path %s, which is also mounted by %s, but each node has its own: ",
			name, writer.source, strings.Join(others, ", "))
		const remedy = "use {}, or constrain the services to one node; if the path is on a file server, set {}"
		all = append(all, Objection{Subject: Subject{state.KindService, name}, Text: text.With(remedy, warning.SharedVolume, warning.AllowSplit)})
	}
	return all
}

// hostPathUses omits global services, which mean the path of each node, and the mounts that a label covers: the scheduler
// keeps the project's directories together, and reports if it cannot.
func hostPathUses(s *clusterpb.ServiceSpec) (uses []hostPathUse) {
	if spec.IsGlobal(s) {
		return nil
	}
	for _, m := range pod.Mounts(s.GetTask()) {
		isLabeled := hostdata.Lists(s, hostdata.AllowSplitLabel, m) || hostdata.Lists(s, hostdata.ProjectBindsLabel, m)
		if m.GetBind() != nil && hostdata.IsFixedDir(m) && !isLabeled {
			uses = append(uses, hostPathUse{service: s, source: path.Clean(m.GetBind().GetSource()), writes: !m.GetReadOnly()})
		}
	}
	return uses
}

// maySeparate reports whether the constraints of the services allow more than one node in total.
func maySeparate(st *state.State, uses []hostPathUse) bool {
	allowed := make(map[string]bool)
	for _, u := range uses {
		constraints, _ := constraint.ParseAll(u.service.GetTask().GetPlacement().GetConstraints()) // validated with the spec
		for n := range st.Nodes() {
			if lifecycle.Active(n) && constraint.MatchAll(constraints, n) {
				allowed[n.GetId()] = true
			}
			if len(allowed) > 1 {
				return true
			}
		}
	}
	return false
}
