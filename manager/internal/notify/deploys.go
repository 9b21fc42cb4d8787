package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// planDeploy returns the oldest result of a deploy that a receiver lacks, if there is one.
func planDeploy(r *clusterpb.Receiver, st *state.State, now time.Time) []*clusterpb.Notification {
	if !r.GetSpec().GetDeploys() {
		return nil
	}
	var results []*clusterpb.DeployResult
	for s := range state.Stacks(st) {
		results = append(results, stackResult(r, st, s, now))
	}
	for svc := range st.Services() {
		results = append(results, serviceResult(r, st, svc, now))
	}
	results = slices.DeleteFunc(results, func(d *clusterpb.DeployResult) bool { return d == nil || d.GetFailed() && queuedResult(r, d) != nil })
	if len(results) == 0 {
		return nil
	}
	d := slices.MinFunc(results, func(a, b *clusterpb.DeployResult) int {
		return a.GetStartedAt().AsTime().Compare(b.GetStartedAt().AsTime())
	})
	d.Author, d.Details = text.Clean(text.Printable(d.GetAuthor()), maxName), text.Clean(text.Printable(d.GetDetails()), maxText)
	return []*clusterpb.Notification{{Deploy: d}}
}

// queuedResult returns the result that the receiver has got for the same deploy, or nil.
func queuedResult(r *clusterpb.Receiver, d *clusterpb.DeployResult) *clusterpb.DeployResult {
	if last := r.GetDeploys()[d.GetId()]; last.GetRevision() == d.GetRevision() && proto.Equal(last.GetStartedAt(), d.GetStartedAt()) {
		return last
	}
	return nil
}

// isSettled reports whether a receiver needs no further result of a deploy. A failed deploy can still be resumed.
func isSettled(r *clusterpb.Receiver, d *clusterpb.DeployResult) bool {
	last := queuedResult(r, d)
	return last != nil && !last.GetFailed() || d.GetStartedAt().AsTime().Before(r.GetDeploysSince().AsTime())
}

// stackResult returns the result of a stack's last revision. It returns nil if that is in progress or settled, or has changed
// no service.
func stackResult(r *clusterpb.Receiver, st *state.State, s *clusterpb.Stack, now time.Time) *clusterpb.DeployResult {
	revision := stack.Present(s)
	d := &clusterpb.DeployResult{Id: s.GetId(), Revision: revision.GetNumber(), StartedAt: revision.GetCreatedAt()}
	if s.GetRemoving() || isSettled(r, d) {
		return nil
	}
	d.Action, d.Author = stackplan.Cause(revision), revision.GetAuthor()
	var failures []string
	hasServices, isComplete := false, true
	for _, c := range revision.GetChanges() {
		if c.GetObject().GetKind() != stack.Service || c.GetAction() == stack.Keep || c.GetAction() == stack.Orphan {
			continue
		}
		hasServices = true
		name := c.GetObject().GetName()
		svc, exists := st.ServiceByName(name)
		if !exists {
			continue
		}
		if failure := failureOf(svc, cmp.Or(revision.GetRollouts()[name].GetSpecVersion(), svc.GetSpecVersion()), d.GetStartedAt().AsTime()); failure != "" {
			failures = append(failures, name+": "+failure)
		}
		isComplete = isComplete && hasCompleted(st, svc, now)
	}
	switch {
	case len(failures) > 0:
		d.Failed, d.Details = true, strings.Join(failures, "; ")
	case hasServices && isComplete:
		d.Details = "Changes: " + strings.Join(stackplan.Changes(revision), " ")
	default:
		return nil
	}
	return d
}

// serviceResult is like [stackResult], for the last change of a service's tasks. It skips jobs, and the changes that a stack
// has made.
func serviceResult(r *clusterpb.Receiver, st *state.State, svc *clusterpb.Service, now time.Time) *clusterpb.DeployResult {
	first := rollout.Present(svc)
	if i := slices.IndexFunc(svc.GetHistory(), func(old *clusterpb.SpecRecord) bool { return old.GetSpecVersion() == svc.GetSpecVersion() }); i >= 0 {
		first = svc.GetHistory()[i]
	}
	d := &clusterpb.DeployResult{Id: svc.GetId(), Service: svc.GetSpec().GetName(), Revision: first.GetNumber(), StartedAt: first.GetCreatedAt()}
	// Scaling can push the first record out of the history.
	isFirst := first.GetRolled() || first.GetNumber() == 1
	if !isFirst || spec.IsJob(svc.GetSpec()) || isSettled(r, d) || isByStack(st, svc, first) {
		return nil
	}
	switch current := version.Current(svc); {
	case svc.GetUpdate().GetAutomaticRollback():
		d.Action, d.Failed, d.Details = "deploy", true, rollbackReason(svc)
		return d
	case current.First().GetSpecVersion() != svc.GetSpecVersion():
		d.Action = "restart"
	case current.Kind == version.Rollback:
		d.Action = "rollback"
	default:
		d.Action = "deploy"
	}
	failure := failureOf(svc, svc.GetSpecVersion(), d.GetStartedAt().AsTime())
	if failure == "" && !hasCompleted(st, svc, now) {
		return nil
	}
	d.Failed, d.Details = failure != "", cmp.Or(failure, "Image: "+pod.Image(svc.GetSpec().GetTask(), svc.GetImages()))
	return d
}

// isByStack reports whether a revision of a service's stack has made a record, or has been rolled back to it.
func isByStack(st *state.State, svc *clusterpb.Service, record *clusterpb.SpecRecord) bool {
	s, _ := state.Stack(st, stack.Of(svc.GetSpec()))
	return slices.ContainsFunc(s.GetRevisions(), func(r *clusterpb.StackRevision) bool {
		isFallback := r.GetRollouts()[svc.GetSpec().GetName()].GetFallback() == record.GetNumber()
		return isFallback || proto.Equal(r.GetCreatedAt(), record.GetCreatedAt())
	})
}

// failureOf returns why a service has not reached the spec version of a deploy, or "" if it has or still may.
func failureOf(svc *clusterpb.Service, specVersion uint64, deployedAt time.Time) string {
	u, isCurrent := svc.GetUpdate(), svc.GetSpecVersion() == specVersion
	switch {
	case !isCurrent && rollout.FellShort(svc, specVersion):
		return rollbackReason(svc)
	case !isCurrent:
		return ""
	case release.RunsAtDeploy(svc.GetSpec()) && job.Current(svc.GetJob()).GetState() == job.Failed:
		return "its run failed"
	case rollout.IsPaused(u.GetState()) && rollout.HasFailed(u):
		return u.GetMessage()
	case !rollout.IsOver(u.GetState()), u.GetCompletedAt().AsTime().Before(deployedAt): // it may be an earlier deploy's rollout
		return ""
	case rollout.Failed(u) > 0:
		return fmt.Sprintf("its rollout has ended, but %d of its tasks failed", rollout.Failed(u))
	case guard.HasMoreErrors(svc):
		return "its rollout has ended, but the traffic check failed"
	}
	return ""
}

func rollbackReason(svc *clusterpb.Service) string {
	if u := svc.GetUpdate(); u.GetAutomaticRollback() {
		return u.GetMessage()
	}
	return "it was rolled back or changed before its rollout completed"
}

func hasCompleted(st *state.State, svc *clusterpb.Service, now time.Time) bool {
	if spec.IsJob(svc.GetSpec()) {
		return job.IsScheduled(svc.GetSpec()) || order.IsFinished(svc)
	}
	return order.IsFinished(svc) && rollout.IsOver(svc.GetUpdate().GetState()) && judge.Works(st, svc) && !isMonitored(st, svc, now)
}

// isMonitored reports whether a new service has a task in its monitor period. No rollout watches the first tasks, and a crash
// loop runs between its crashes.
func isMonitored(st *state.State, svc *clusterpb.Service, now time.Time) bool {
	if !rollout.HasNone(svc.GetUpdate().GetState()) {
		return false
	}
	for t := range st.TasksOf(svc.GetId()) {
		if lifecycle.Serving(t) && lifecycle.Uptime(t, now) < spec.Monitor(svc.GetSpec().GetUpdate()) {
			return true
		}
	}
	return false
}
