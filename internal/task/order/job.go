package order

import (
	"iter"
	"slices"

	"github.com/muster/muster/internal/image/imageupdate"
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
func AwaitsFirstRun(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) bool {
	awaitsRetry := svc.GetJob().GetIncompleteSince() != 0 && job.Current(svc.GetJob()).GetState() == job.Failed
	isWaiting := isJob(svc) && (svc.GetPrerequisites() != nil || awaitsRetry)
	return isWaiting && imageupdate.IsUnstarted(svc, tasks)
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
