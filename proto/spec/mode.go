package spec

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Modes are all values of [Mode].
func Modes() []string { return []string{"replicated", "global", "replicated-job", "global-job"} }

// Mode is the kind of a service in the words of Docker's --mode.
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

// IsGlobal reports whether the service has a task on each node, to its end or for
// good, and not a number of them.
func IsGlobal(s *clusterpb.ServiceSpec) bool { return s.GetGlobal() != nil || s.GetGlobalJob() != nil }

// IsJob reports whether the service's tasks are to come to their end.
func IsJob(s *clusterpb.ServiceSpec) bool {
	return s.GetReplicatedJob() != nil || s.GetGlobalJob() != nil
}

// Replicas is how many slots the service asks for: replicas, or completions of a
// job. A global one asks for none by number.
func Replicas(s *clusterpb.ServiceSpec) uint32 {
	return s.GetReplicated().GetReplicas() + s.GetReplicatedJob().GetCompletions() // it is one of them
}

// SetReplicas asks for another number of slots. A service that is global is
// replicated after that, which ValidateChange refuses.
func SetReplicas(s *clusterpb.ServiceSpec, n uint32) {
	if job := s.GetReplicatedJob(); job != nil {
		s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{
			ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: n, MaxConcurrent: job.GetMaxConcurrent()},
		}
		return
	}
	s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: n}}
}

// ValidateChange refuses to make a service another kind of service: it stays
// what it was created as, as in Docker.
func ValidateChange(was, next *clusterpb.ServiceSpec) error {
	switch {
	case Mode(was) == Mode(next):
		return nil
	case IsGlobal(was) && next.GetReplicated() != nil:
		return invalid("service %s is %s: it has one task on each node, not a number of replicas", was.GetName(), Mode(was))
	case next.GetReplicatedJob() != nil:
		return invalid("service %s is %s: only a replicated-job has a number of tasks that run at a time", was.GetName(), Mode(was))
	}
	return invalid("service %s is %s and cannot become %s: create another one", was.GetName(), Mode(was), Mode(next))
}

func validateMode(s *clusterpb.ServiceSpec) error {
	if s.GetMode() == nil {
		return invalid("the service has no mode: set replicas")
	}
	if n := Replicas(s); n > maxReplicas {
		return invalid("replicas %d: at most %d, the addresses of a /16", n, maxReplicas)
	}
	if IsJob(s) && (s.GetUpdate() != nil || s.GetRollback() != nil) {
		return invalid("update and rollback settings are not for jobs: an update runs a job anew")
	}
	if IsGlobal(s) {
		return validateGlobal(s)
	}
	return nil
}

// validateGlobal refuses what says how many tasks there are, or where, of a
// service that has one on each node.
func validateGlobal(s *clusterpb.ServiceSpec) error {
	p, canary := s.GetTask().GetPlacement(), s.GetUpdate().GetCanary()
	switch {
	case p.GetMaxPerNode() > 0:
		return invalid("at most %d replicas per node: a global service has one task on each node", p.GetMaxPerNode())
	case len(p.GetSpread()) > 0:
		return invalid("placement preference %s: a global service has a task on each node, there is nothing to spread", p.GetSpread()[0])
	case len(p.GetAffinities()) > 0:
		return invalid("affinity %s: a global service has a task on each node, there is nothing to choose", p.GetAffinities()[0])
	case canary > 0:
		return invalid("update canary %d: a global service has one task on each node and none beside it; the update parallelism says how many change at a time", canary)
	}
	return nil
}
