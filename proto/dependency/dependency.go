// Package dependency contains the pure rules for service dependencies: when a dependency is met,
// and cycle detection.
package dependency

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

// Short names of the conditions.
const (
	Started   = clusterpb.Dependency_CONDITION_STARTED
	Healthy   = clusterpb.Dependency_CONDITION_HEALTHY
	Completed = clusterpb.Dependency_CONDITION_COMPLETED
)

// Text formats a dependency in the syntax of --depends-on: "db:healthy".
func Text(d *clusterpb.Dependency) string { return d.GetService() + ":" + condition(d) }

func condition(d *clusterpb.Dependency) string {
	return strings.ToLower(strings.TrimPrefix(cmp.Or(d.GetCondition(), Started).String(), "CONDITION_"))
}

// WaitingText returns the result of [Unmet] for a dependency that can be met by waiting. Tasks store the text as their
// pending reason, and clients compare it, so it must not change.
func WaitingText(d *clusterpb.Dependency) string {
	return fmt.Sprintf("waiting for %s to be %s", d.GetService(), condition(d))
}

// Cluster is the state that Unmet reads.
type Cluster interface {
	ServiceByName(name string) (*clusterpb.Service, bool)
	TasksOf(serviceID string) iter.Seq[*clusterpb.Task]
	Node(id string) (*clusterpb.Node, bool)
}

// Unmet describes the first dependency of a service that is not met; "" when all are.
func Unmet(s *clusterpb.ServiceSpec, c Cluster) string { return firstUnmet(s.GetDependsOn(), c) }

func firstUnmet(list []*clusterpb.Dependency, c Cluster) string {
	for _, d := range list {
		if svc, ok := c.ServiceByName(d.GetService()); !ok || !isMet(d, svc, c) {
			reason := WaitingText(d)
			if o := unmeetableReason(d, svc, c); o != "" {
				reason += ": " + o
			}
			return reason
		}
	}
	return ""
}

func isMet(d *clusterpb.Dependency, svc *clusterpb.Service, c Cluster) bool {
	run := job.Current(svc.GetJob())
	rolledBack := run.GetState() == job.Replaced && !job.IsScheduled(svc.GetSpec()) // no later run has replaced it
	if done := run.GetState() == job.Completed || rolledBack; done || d.GetCondition() == Completed {
		return done
	}
	if autoscale.Asleep(svc) { // scaled to zero: the dependent's first connection is held while a replica starts
		return true
	}
	if svc.GetPausedToZero() {
		return false
	}
	if hasNoReplicas(svc) { // as in Compose, a dependency on a service with 0 replicas is met
		return true
	}
	for t := range c.TasksOf(svc.GetId()) {
		n, _ := c.Node(t.GetNodeId())
		running := lifecycle.Wanted(t) && pod.MainStatus(t.GetStatus()).GetPid() != 0 && !lifecycle.Down(n)
		started := running || hasExited(t) && t.GetRun() == run.GetNumber()
		finished := svc.GetJob() == nil && lifecycle.GivenUp(t) && t.GetStatus().GetState() == lifecycle.Complete
		if lifecycle.TakesConnections(t, n) || finished || started && d.GetCondition() != Healthy {
			return true
		}
	}
	return false
}

// hasExited reports whether the task's main container was started and exited on its own.
func hasExited(t *clusterpb.Task) bool {
	main := pod.MainStatus(t.GetStatus())
	return lifecycle.Wanted(t) && main.GetLastExit().GetStartedAt() != nil ||
		lifecycle.EndedByItself(t.GetStatus().GetState()) && (t.GetRunningAt() != nil || pod.Ended(main))
}

func hasNoReplicas(svc *clusterpb.Service) bool {
	mode := svc.GetSpec().GetReplicated()
	return mode != nil && mode.GetReplicas() == 0
}

// unmeetableReason returns the reason why a dependency on svc cannot be met by waiting, or "". svc is nil
// if the service does not exist.
func unmeetableReason(d *clusterpb.Dependency, svc *clusterpb.Service, c Cluster) string {
	switch run := job.Current(svc.GetJob()); {
	case svc == nil:
		return "there is no such service"
	case d.GetCondition() == Completed && svc.GetJob() == nil:
		return "it is not a job"
	case svc.GetPausedToZero():
		return "it is paused"
	case run.GetState() == job.Failed:
		return fmt.Sprintf("its run %d failed", run.GetNumber())
	case svc.GetJob() == nil && !rollout.TakesSlots(svc.GetUpdate().GetState()) && allGivenUp(svc, c):
		return "its tasks have failed and are not restarted"
	}
	return ""
}

func allGivenUp(svc *clusterpb.Service, c Cluster) bool {
	tasks := slices.Collect(c.TasksOf(svc.GetId()))
	return slices.ContainsFunc(tasks, lifecycle.GivenUp) && !slices.ContainsFunc(tasks, lifecycle.Wanted)
}

// Warnings warns about two kinds of dependencies: those that cannot be met by waiting, and those that are skipped
// because the target service has 0 replicas. It ignores dependencies on services that do not exist.
func Warnings(s *clusterpb.ServiceSpec, c Cluster) (warnings []string) {
	for _, d := range s.GetDependsOn() {
		svc, ok := c.ServiceByName(d.GetService())
		if !ok {
			continue
		}
		switch reason := unmeetableReason(d, svc, c); {
		case reason != "" && !isMet(d, svc, c):
			waiting := "new replicas and updates"
			if svc.GetJob() != nil {
				waiting = "new versions"
			}
			warnings = append(warnings, fmt.Sprintf("service %s depends on %s, which cannot be met: %s; %s wait until that changes",
				s.GetName(), Text(d), reason, waiting))
		case hasNoReplicas(svc) && !autoscale.Asleep(svc):
			warnings = append(warnings, fmt.Sprintf("service %s depends on %s, which has 0 replicas and is not waited for", s.GetName(), d.GetService()))
		}
	}
	return warnings
}
