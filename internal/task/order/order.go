// Package order decides when a service's new version may start: after its dependencies, and after the prerequisites that
// a deploy has given it. manager/internal/release/DESIGN.md explains the rules.
package order

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// IsFinished reports whether a service has completed its last rollout or run. Canaries that await their promotion count,
// because only a user can end that state.
func IsFinished(svc *clusterpb.Service) bool {
	if svc.GetPrerequisites() != nil {
		return false
	}
	if isJob(svc) {
		state := job.Current(svc.GetJob()).GetState()
		return state != job.Running && state != job.Failed
	}
	state := svc.GetUpdate().GetState()
	return rollout.IsOver(state) || rollout.AwaitsPromotion(state)
}

// Met returns the prerequisites of a service that have completed or no longer exist.
func Met(svc *clusterpb.Service, c dependency.Cluster) []string {
	return slices.DeleteFunc(slices.Clone(svc.GetPrerequisites().GetServices()), func(name string) bool {
		other, exists := c.ServiceByName(name)
		return exists && (!IsFinished(other) || wasRolledBack(other, svc.GetPrerequisites().GetSince()))
	})
}

// RolledBack returns a prerequisite of a service that has completed a rollback, or nil. No wait can meet it. A service
// whose rollout is over, as after a restart, waits for nothing.
func RolledBack(svc *clusterpb.Service, c dependency.Cluster) *clusterpb.Service {
	if state := svc.GetUpdate().GetState(); rollout.IsOver(state) && !rollout.HasNone(state) {
		return nil
	}
	for _, name := range svc.GetPrerequisites().GetServices() {
		if other, exists := c.ServiceByName(name); exists && IsFinished(other) && wasRolledBack(other, svc.GetPrerequisites().GetSince()) {
			return other
		}
	}
	return nil
}

// wasRolledBack reports whether a rollback after a log index has brought a service to its current version.
func wasRolledBack(svc *clusterpb.Service, since uint64) bool {
	if svc.GetSpecVersion() <= since {
		return false
	}
	current := version.Current(svc)
	return current.Kind == version.Rollback && current.First().GetSpecVersion() > since
}

// Awaited describes a prerequisite that a service waits for, or returns "". It prefers one that has failed.
func Awaited(svc *clusterpb.Service, c dependency.Cluster) (text string) {
	met := Met(svc, c)
	for _, name := range svc.GetPrerequisites().GetServices() {
		if slices.Contains(met, name) {
			continue
		}
		other, _ := c.ServiceByName(name)
		if reason := obstacle(other, svc.GetPrerequisites().GetSince()); reason != "" {
			return WaitingText(name, isJob(other)) + ": " + reason
		}
		text = cmp.Or(text, WaitingText(name, isJob(other)))
	}
	return text
}

// WaitingText is the result of [Awaited] for a prerequisite that can be met by waiting.
func WaitingText(name string, isJob bool) string {
	if isJob {
		return dependency.WaitingText(&clusterpb.Dependency{Service: name, Condition: dependency.Completed})
	}
	return "waiting for " + name + " to be updated"
}

// obstacle returns the reason why a prerequisite cannot be met by waiting, or "".
func obstacle(svc *clusterpb.Service, since uint64) string {
	switch run := job.Current(svc.GetJob()); {
	case wasRolledBack(svc, since):
		return "it was rolled back"
	case svc.GetPausedToZero():
		return "it is paused"
	case run.GetState() == job.Failed:
		return fmt.Sprintf("its run %d failed", run.GetNumber())
	case rollout.IsPaused(svc.GetUpdate().GetState()):
		return "its rollout is paused"
	}
	return ""
}

// ForRollout describes what a service's rollout waits for, or returns "". A restart waits for no job.
func ForRollout(svc *clusterpb.Service, c dependency.Cluster) string {
	if text := Awaited(svc, c); text != "" {
		return text
	}
	unmet := dependency.UnmetForRollout(svc, c)
	if unmet == "" || !version.Current(svc).IsRestarted() {
		return unmet
	}
	svc = protocopy.Shallow(svc)
	svc.Spec = without(svc.GetSpec(), c, isJob)
	return dependency.UnmetForRollout(svc, c)
}

// ForMove describes what a task would wait for if it had to start again with the same version, or returns "". A version that
// has run needs no further run of a job.
func ForMove(s *clusterpb.ServiceSpec, c dependency.Cluster) string {
	return dependency.Unmet(without(s, c, isJob), c)
}

func isJob(svc *clusterpb.Service) bool { return spec.IsJob(svc.GetSpec()) }

// without returns a spec without its dependencies on the selected services. A job keeps them, because each of its runs waits.
func without(s *clusterpb.ServiceSpec, c dependency.Cluster, selects func(*clusterpb.Service) bool) *clusterpb.ServiceSpec {
	if spec.IsJob(s) {
		return s
	}
	s = protocopy.Shallow(s)
	s.DependsOn = slices.DeleteFunc(slices.Clone(s.GetDependsOn()), func(d *clusterpb.Dependency) bool {
		other, exists := c.ServiceByName(d.GetService())
		return exists && selects(other)
	})
	return s
}
