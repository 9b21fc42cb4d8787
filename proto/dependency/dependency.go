// Package dependency holds the rules about services that wait for others: when a
// dependency is met, and whether some form a cycle. They are pure.
package dependency

import (
	"cmp"
	"fmt"
	"iter"
	"strings"

	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Short names of the conditions.
const (
	Started   = clusterpb.Dependency_CONDITION_STARTED
	Healthy   = clusterpb.Dependency_CONDITION_HEALTHY
	Completed = clusterpb.Dependency_CONDITION_COMPLETED
)

// Text writes a dependency as --depends-on takes it: "db:healthy".
func Text(d *clusterpb.Dependency) string { return d.GetService() + ":" + condition(d) }

func condition(d *clusterpb.Dependency) string {
	return strings.ToLower(strings.TrimPrefix(cmp.Or(d.GetCondition(), Started).String(), "CONDITION_"))
}

// Cluster is what Unmet looks up.
type Cluster interface {
	ServiceByName(name string) (*clusterpb.Service, bool)
	TasksOf(serviceID string) iter.Seq[*clusterpb.Task]
	Node(id string) (*clusterpb.Node, bool)
}

// Unmet says in words which dependency of a service is the first that is not met;
// "" when all are.
func Unmet(s *clusterpb.ServiceSpec, c Cluster) string {
	for _, d := range s.GetDependsOn() {
		if svc, ok := c.ServiceByName(d.GetService()); !ok || !isMet(d, svc, c) {
			return fmt.Sprintf("waiting for %s to be %s%s", d.GetService(), condition(d), obstacle(d, svc))
		}
	}
	return ""
}

func isMet(d *clusterpb.Dependency, svc *clusterpb.Service, c Cluster) bool {
	if done := job.Current(svc.GetJob()).GetState() == job.Completed; done || d.GetCondition() == Completed {
		return done
	}
	if autoscale.Asleep(svc) { // the dependent's first connection starts it, and waits for it
		return true
	}
	for t := range c.TasksOf(svc.GetId()) {
		n, _ := c.Node(t.GetNodeId())
		started := lifecycle.Wanted(t) && pod.MainStatus(t.GetStatus()).GetPid() != 0 && !lifecycle.Down(n)
		if lifecycle.TakesConnections(t, n) || started && d.GetCondition() != Healthy {
			return true
		}
	}
	return false
}

// obstacle adds why waiting alone will not meet a dependency on svc, which is nil
// when it does not exist.
func obstacle(d *clusterpb.Dependency, svc *clusterpb.Service) string {
	switch run := job.Current(svc.GetJob()); {
	case svc == nil:
		return ": there is no such service"
	case d.GetCondition() == Completed && svc.GetJob() == nil:
		return ": it is not a job"
	case svc.GetPausedToZero():
		return ": it is paused"
	case run.GetState() == job.Failed:
		return fmt.Sprintf(": its run %d failed", run.GetNumber())
	}
	return ""
}
