package order

import (
	"iter"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// maxRestarts ends the wait for a job whose restart policy would never let its run fail.
const maxRestarts = 5

// KeepsFailing reports whether a job's task has been restarted so often that nothing should wait for it.
func KeepsFailing(t *clusterpb.Task) bool {
	return max(t.GetRestarted(), t.GetStatus().GetRestarted()) >= maxRestarts
}

// AwaitsFirstRun reports whether a job's current version has never started, and waits for prerequisites or for a deploy to
// retry it.
func AwaitsFirstRun(c *clusterpb.Cluster, svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) bool {
	hasFailed := job.Current(svc.GetJob()).GetState() == job.Failed && HasNeverCompleted(svc)
	awaitsRetry := feature.OrderedDeploys.In(c) && hasFailed && !mayHaveStarted(svc, tasks)
	return isJob(svc) && (svc.GetPrerequisites() != nil || awaitsRetry) && !imageupdate.HasStarted(svc, tasks)
}

// HasNeverCompleted reports whether no run has completed since a job's last change. It is false if the run of that change is
// no longer on record, and after a rollback, which starts no run.
func HasNeverCompleted(svc *clusterpb.Service) bool {
	for _, run := range slices.Backward(svc.GetJob().GetRuns()) {
		if run.GetState() == job.Completed {
			return false
		}
		if run.GetTrigger() == clusterpb.JobRun_TRIGGER_UPDATE || run.GetTrigger() == clusterpb.JobRun_TRIGGER_CREATE {
			return !version.IsRestored(svc)
		}
	}
	return false
}

// mayHaveStarted reports whether a node got a task of the current version, and has not reported that it never started.
func mayHaveStarted(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) bool {
	for t := range tasks {
		if t.GetSpecVersion() == svc.GetSpecVersion() && t.GetNodeId() != "" && !imageupdate.NeverStarted(t) {
			return true
		}
	}
	return false
}

// IsAtWork reports whether stopping a job's tasks could interrupt its work. A task that waits for a node or for its restart
// has none in progress.
func IsAtWork(tasks iter.Seq[*clusterpb.Task], node func(id string) (*clusterpb.Node, bool)) bool {
	for t := range tasks {
		n, isPlaced := node(t.GetNodeId())
		isStarted := isPlaced && t.GetDesired() == lifecycle.Running && lifecycle.Wanted(t)
		awaitsRestart := slices.ContainsFunc(t.GetStatus().GetContainers(), pod.AwaitsRestart)
		if isStarted && !awaitsRestart && !lifecycle.Down(n) && !KeepsFailing(t) {
			return true
		}
	}
	return false
}
