package spec

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// validatePodLimits checks the settings that end Kubernetes pods and Jobs.
func validatePodLimits(s *clusterpb.ServiceSpec) error {
	t, rules := s.GetTask(), s.GetJob().GetRules()
	switch {
	case !pod.IsKubernetes(t) && (t.GetActiveDeadline() != nil || len(t.GetPlacement().GetStays()) > 0 || rules != nil):
		return invalid("service %s: only Kubernetes pods have an active deadline, stays or job rules", s.GetName())
	case rules != nil && s.GetReplicatedJob() == nil:
		return invalid("service %s is %s: only a replicated-job has job rules", s.GetName(), Mode(s))
	case t.GetActiveDeadline().AsDuration() < 0:
		return invalid("active deadline %s: must not be negative", t.GetActiveDeadline().AsDuration())
	}
	for _, stay := range t.GetPlacement().GetStays() {
		if !slices.Contains(t.GetPlacement().GetTolerations(), stay.GetToleration()) {
			return invalid("stay %q: use one of the service's tolerations", stay.GetToleration())
		}
	}
	return nil
}
