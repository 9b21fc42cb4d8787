package spec

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Modes are all values of [Mode].
func Modes() []string { return []string{"replicated", "global", "replicated-job", "global-job"} }

// Mode returns the mode of a service as a value of Docker's --mode.
func Mode(s *clusterpb.ServiceSpec) string {
	switch {
	case s.GetGlobal() != nil:
		return "global"
	case s.GetReplicatedJob() != nil:
		return "replicated-job"
	case s.GetGlobalJob() != nil:
		return "global-job"
	}
	return "replicated"
}

// IsGlobal reports whether the service is a global service or global job, with one task on each
// node rather than a replica count.
func IsGlobal(s *clusterpb.ServiceSpec) bool { return s.GetGlobal() != nil || s.GetGlobalJob() != nil }

// IsJob reports whether the service's tasks run to completion.
func IsJob(s *clusterpb.ServiceSpec) bool {
	return s.GetReplicatedJob() != nil || s.GetGlobalJob() != nil
}

// Replicas returns the desired number of slots: replicas, or completions of a job. It is 0 for a
// global service.
func Replicas(s *clusterpb.ServiceSpec) uint32 {
	return s.GetReplicated().GetReplicas() + s.GetReplicatedJob().GetCompletions() // at most one is set
}

// SetReplicas sets the desired number of slots. It turns a global service into a replicated one,
// which ValidateChange rejects.
func SetReplicas(s *clusterpb.ServiceSpec, n uint32) {
	if job := s.GetReplicatedJob(); job != nil {
		s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{
			ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: n, MaxConcurrent: job.GetMaxConcurrent()},
		}
		return
	}
	s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: n}}
}

// ValidateChange rejects a change of a service's mode. As in Docker, the mode is fixed at creation.
func ValidateChange(was, next *clusterpb.ServiceSpec) error {
	switch {
	case Mode(was) == Mode(next):
		return nil
	case IsGlobal(was) && next.GetReplicated() != nil:
		return invalid("service %s is %s: it has one task on each node, not a number of replicas", was.GetName(), Mode(was))
	case next.GetReplicatedJob() != nil:
		return invalid("service %s is %s: only a replicated-job has a maximum number of concurrent tasks", was.GetName(), Mode(was))
	}
	return invalid("service %s is %s and cannot become %s: create another one", was.GetName(), Mode(was), Mode(next))
}

func validateMode(s *clusterpb.ServiceSpec) error {
	if s.GetMode() == nil {
		return invalid("the service has no mode: set replicas")
	}
	if n := Replicas(s); n > MaxReplicas {
		return invalid("replicas %d: at most %d, the number of addresses in a /16 subnet", n, MaxReplicas)
	}
	if IsJob(s) && (s.GetUpdate() != nil || s.GetRollback() != nil) {
		return invalid("update and rollback settings do not apply to jobs: an update reruns the job")
	}
	if IsGlobal(s) {
		return validateGlobal(s)
	}
	return nil
}

// IsOrdered reports whether the slots of a service are stable identities.
func IsOrdered(s *clusterpb.ServiceSpec) bool {
	return s.GetSlotOrder() != clusterpb.ServiceSpec_SLOT_ORDER_UNSPECIFIED
}

// validateSlotOrder rejects settings that would run two tasks in an ordered slot.
func validateSlotOrder(s *clusterpb.ServiceSpec) error {
	const startFirst = clusterpb.UpdateConfig_ORDER_START_FIRST
	switch {
	case !IsOrdered(s):
	case s.GetReplicated() == nil:
		return invalid("a %s service cannot have a slot order: only a replicated service can", Mode(s))
	case s.GetUpdate().GetOrder() == startFirst || s.GetRollback().GetOrder() == startFirst || s.GetUpdate().GetCanary() > 0:
		return invalid("a service with a slot order runs one task per slot: it cannot use start-first or canaries")
	}
	return nil
}

// validateGlobal rejects settings for the number or distribution of tasks, because a global service
// has one task on each node.
func validateGlobal(s *clusterpb.ServiceSpec) error {
	p, canary := s.GetTask().GetPlacement(), s.GetUpdate().GetCanary()
	switch {
	case p.GetMaxPerNode() > 0:
		return invalid("max replicas per node %d: does not apply to a global service, which has one task on each node",
			p.GetMaxPerNode())
	case len(p.GetSpread()) > 0:
		return invalid("placement preference %s: a global service has a task on each node, so there is nothing to spread",
			p.GetSpread()[0])
	case len(p.GetAffinities()) > 0:
		return invalid("affinity %s: a global service has a task on each node, so there is no node to choose",
			p.GetAffinities()[0])
	case canary > 0:
		return invalid("update canary %d: a global service has one task on each node and no room for a canary; the update parallelism sets how many are updated at a time", canary)
	}
	return nil
}
