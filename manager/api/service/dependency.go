package service

import (
	"fmt"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// checkDependencies rejects a "completed" dependency on a service that is not a job. Cycles are
// checked in the state machine instead, where the check cannot race with another write.
func checkDependencies(st *state.State, s *clusterpb.ServiceSpec) error {
	for _, d := range s.GetDependsOn() {
		if other, ok := st.ServiceByName(d.GetService()); ok && d.GetCondition() == dependency.Completed && !spec.IsJob(other.GetSpec()) {
			return fmt.Errorf("dependency %s: %s is %s, and only jobs complete; use started or healthy: %w",
				dependency.Text(d), d.GetService(), spec.Mode(other.GetSpec()), errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// dependencyWarnings reports dependencies that cannot be met. Unknown names are not
// rejected, so that services can be created in any order.
func dependencyWarnings(st *state.State, s *clusterpb.ServiceSpec) (warnings []string) {
	for _, d := range s.GetDependsOn() {
		if _, ok := st.ServiceByName(d.GetService()); !ok {
			warnings = append(warnings, missingDependency(s.GetName(), d.GetService()))
		}
	}
	return append(warnings, dependency.Warnings(s, st)...)
}

// StrandedDependents returns a warning for each service that depends on a removed service.
func StrandedDependents(st *state.State, removed string) (warnings []string) {
	for _, svc := range st.Dependents(removed) {
		warnings = append(warnings, missingDependency(svc.GetSpec().GetName(), removed))
	}
	return warnings
}

func missingDependency(service, needs string) string {
	return fmt.Sprintf("service %s depends on %s: its new tasks will wait until there is a service of that name; "+
		"replacement tasks do not wait", service, needs)
}
