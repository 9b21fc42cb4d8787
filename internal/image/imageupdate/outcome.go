package imageupdate

import (
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Digests returns the digests of the images that have one.
func Digests(images []*clusterpb.ResolvedImage) (digests []string) {
	for _, i := range images {
		if digest := Digest(i.GetPinned()); digest != "" {
			digests = append(digests, digest)
		}
	}
	return digests
}

// HasStarted reports whether a container of a service's current version may have run. If none has, a failure says
// nothing about the image, and has damaged no data.
func HasStarted(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) bool {
	if !spec.IsJob(svc.GetSpec()) && rollout.IsOver(svc.GetUpdate().GetState()) {
		return true
	}
	known := make(map[string]bool)
	for t := range tasks {
		if t.GetSpecVersion() != svc.GetSpecVersion() {
			continue
		}
		known[t.GetId()] = true
		if wasStarted(t) {
			return true
		}
	}
	if run := job.Current(svc.GetJob()); run.GetEndedAt() != nil && len(known) == 0 { // its tasks were deleted
		return true
	}
	for _, slot := range svc.GetUpdate().GetProgress() {
		isForgotten := slot.GetTaskId() != "" && !known[slot.GetTaskId()]
		if slot.GetRunningAt() != nil || isForgotten {
			return true
		}
	}
	return false
}

func wasStarted(t *clusterpb.Task) bool {
	status := t.GetStatus()
	if status.GetState() == lifecycle.Rejected {
		return status.GetFailure() == clusterpb.TaskStatus_FAILURE_COMMAND
	}
	return t.GetRunningAt() != nil || len(status.GetContainers()) > 0 || lifecycle.EndedByItself(status.GetState())
}

// IsUnstarted is stricter than the negation of [HasStarted]: each node that got a task of the current version has also
// reported that it never started.
func IsUnstarted(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) bool {
	for t := range tasks {
		if t.GetSpecVersion() == svc.GetSpecVersion() && t.GetNodeId() != "" && !NeverStarted(t) {
			return false
		}
	}
	return !HasStarted(svc, tasks)
}

// AwaitsStartReport reports whether a task's node has yet to report if it has started the task.
func AwaitsStartReport(t *clusterpb.Task) bool {
	return t.GetNodeId() != "" && !lifecycle.Ended(t.GetStatus().GetState()) && !wasStarted(t)
}

// SnapshotInDoubt returns the snapshot from before a task's version, if that version was rolled back as one that never
// started, although the task's node has yet to report. Otherwise it returns "".
func SnapshotInDoubt(svc *clusterpb.Service, t *clusterpb.Task) string {
	if !AwaitsStartReport(t) {
		return ""
	}
	var snapshot string
	for _, r := range svc.GetHistory() {
		isReverted := r.GetSpecVersion() == t.GetSpecVersion() && r.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK
		if isReverted && snapshot != "" && !slices.Contains(svc.GetHeldSnapshots(), snapshot) {
			return snapshot
		}
		snapshot = r.GetSnapshot()
	}
	return ""
}

// NeverStarted reports whether the task's node has ended it without starting it.
func NeverStarted(t *clusterpb.Task) bool {
	state := t.GetStatus().GetState()
	return lifecycle.Ended(state) && state != lifecycle.Orphaned && !wasStarted(t)
}

// HasFailedRun reports whether the run that a job's creation or last change has started has failed.
func HasFailedRun(svc *clusterpb.Service) bool {
	run := job.Current(svc.GetJob())
	isOfChange := run.GetTrigger() == clusterpb.JobRun_TRIGGER_UPDATE || run.GetTrigger() == clusterpb.JobRun_TRIGGER_CREATE
	return isOfChange && run.GetState() == job.Failed
}
