package standby

import (
	"fmt"
	"slices"

	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Unfenceable describes the services that write to a volume with an automatic failover, but could bypass its fence.
func Unfenceable(s *state.State) (problems []string) {
	covered := FailsOver(s)
	for svc := range s.Services() {
		reason := lease.Obstacle(svc.GetSpec().GetTask())
		if reason == "" {
			continue
		}
		var names []string
		for t := range spec.NextTasks(svc, s.TasksOf(svc.GetId()), s.Nodes()) {
			names = append(names, slices.DeleteFunc(spec.WritableVolumes(t, nil), func(name string) bool { return !covered[name] })...)
		}
		for _, m := range pod.Mounts(svc.GetSpec().GetTask()) { // a volume has no policy before it exists
			v := m.GetVolume().GetVolume()
			if _, known := covered[v.GetName()]; !known && !m.GetReadOnly() && policy.FailsOver(v.GetLabels()) {
				names = append(names, v.GetName())
			}
		}
		for _, name := range names {
			problems = append(problems, fmt.Sprintf("volume %s cannot fail over automatically, because service %s cannot be fenced: %s", name, svc.GetSpec().GetName(), reason))
		}
	}
	return problems
}
