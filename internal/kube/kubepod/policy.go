package kubepod

import (
	"maps"
	"slices"

	"github.com/muster/muster/internal/kube/selector"
	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// WithPolicyOf returns a service's spec with the network policy of one of its tasks. It returns s itself unless the
// task's own labels determine that policy: they were edited, or come from an earlier template that the task may keep.
func WithPolicyOf(s *clusterpb.ServiceSpec, t *clusterpb.Task) *clusterpb.ServiceSpec {
	if len(s.GetTaskPolicies()) == 0 {
		return s
	}
	labels := t.GetSpec().GetLabels()
	if edited := t.GetMetadata(); edited != nil {
		labels = edited.GetLabels()
	} else if !RolloutSkips(s, 1) || maps.Equal(labels, s.GetTask().GetLabels()) {
		return s
	}
	own := protocopy.Shallow(s)
	own.Isolated, own.AllowFrom = false, nil
	for _, p := range s.GetTaskPolicies() {
		if selector.Matches(p.GetTasks(), labels) {
			own.Isolated = true
			own.AllowFrom = append(own.AllowFrom, p.GetAllowFrom()...)
		}
	}
	return own
}

// Callers returns the entries of all allow lists of a service. The result must not be modified.
func Callers(s *clusterpb.ServiceSpec) []*clusterpb.Caller {
	all := slices.Clip(s.GetAllowFrom())
	for _, p := range s.GetTaskPolicies() {
		all = append(all, p.GetAllowFrom()...)
	}
	return all
}
