package authz

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/manager/internal/claims"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// checkVersionChoice authorizes a change that keeps a service's code, but decides which of its versions runs.
func (d diff) checkVersionChoice(old, next *clusterpb.Service) error {
	if action := d.decision(old, next); action != "" {
		o, task := serviceObject(old), old.GetSpec().GetTask()
		if err := cmp.Or(d.before.checkCode(o, task, task, old.GetFiles()...), d.before.checkUnrestricted(old)); err != nil {
			return fmt.Errorf("%s needs the permission to roll the service back: %w", action, err)
		}
		return nil
	}
	rollsBack := rollout.Config(next).GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK
	if next.GetSpecVersion() != old.GetSpecVersion() && rollsBack && hasOtherFallback(next) && !hasTwoVersions(d.before.st, old) {
		if err := d.before.checkUnrestricted(old); err != nil {
			return fmt.Errorf("a failure of this restart would roll the service back to an earlier version: %w", err)
		}
	}
	if action := interference(old, next); action != "" {
		return d.before.checkInterference(action, old)
	}
	return nil
}

// decision names the way in which a change lets a waiting version proceed, or returns "".
func (d diff) decision(old, next *clusterpb.Service) string {
	met := order.Met(old, d.after.st)
	isSkipped := func(name string) bool {
		return !slices.Contains(met, name) && !slices.Contains(next.GetPrerequisites().GetServices(), name)
	}
	switch was, is := old.GetUpdate(), next.GetUpdate(); {
	case slices.ContainsFunc(old.GetPrerequisites().GetServices(), isSkipped):
		return "ignoring the order of a deploy"
	case next.GetSpecVersion() != old.GetSpecVersion() || !hasTwoVersions(d.before.st, old):
	case is.GetIgnoreGuards() && !was.GetIgnoreGuards():
		return "ignoring the guards of a rollout"
	case is.GetPromoted() && !was.GetPromoted():
		return "promoting a rollout"
	case rollout.IsPaused(was.GetState()) && !rollout.IsPaused(is.GetState()):
		return "resuming a rollout"
	case rollout.IsRollback(was.GetState()) && rollout.IsPaused(is.GetState()) && !rollout.IsPaused(was.GetState()):
		return "pausing a rollback"
	}
	return ""
}

// interference names the way in which a change stops or replaces tasks outside a rollout, or returns "".
func interference(old, next *clusterpb.Service) string {
	policy := next.GetAutoscale().GetPolicy()
	switch {
	case next.GetSpecVersion() != old.GetSpecVersion():
		return "a restart"
	case spec.Replicas(next.GetSpec()) < spec.Replicas(old.GetSpec()):
		return "scaling down"
	case policy != nil && !equal(policy, old.GetAutoscale().GetPolicy()):
		return "autoscaling"
	case next.GetPausedToZero() != old.GetPausedToZero():
		return "pausing or resuming all tasks"
	case next.GetRebalance().GetVersion() != old.GetRebalance().GetVersion():
		return "replacing tasks"
	}
	return ""
}

// checkInterference rejects an action on the tasks of a restricted service that is between two versions. The rollout
// completes without the old tasks, fails without the new ones, and starts again without its pause after a restart.
func (s *Scope) checkInterference(action string, svc *clusterpb.Service) error {
	if !hasTwoVersions(s.st, svc) {
		return nil
	}
	if err := s.checkUnrestricted(svc); err != nil {
		return fmt.Errorf("until the rollout has ended, %s decides which version runs: %w", action, err)
	}
	return nil
}

// checkTaskInterference is [Scope.checkInterference] for an action on one task. A task that has ended affects no rollout.
func (s *Scope) checkTaskInterference(action, taskID string) error {
	t, _ := s.st.Task(taskID)
	svc, exists := s.st.Service(t.GetServiceId())
	if !exists || lifecycle.Ended(t.GetStatus().GetState()) {
		return nil
	}
	return s.checkInterference(action, svc)
}

// checkUnrestricted rejects a service if any spec that it runs, or may return to, is restricted.
func (s *Scope) checkUnrestricted(svc *clusterpb.Service) error {
	o := serviceObject(svc)
	return checkEach(claims.Specs(s.st, svc), func(t *clusterpb.TaskSpec) error { return s.adminOnly(o, s.unheldPrivilege(o, t)) })
}

// checkFileName rejects a new secret or config if a restricted service still refers to a removed one of that name. An
// admin's next deploy or rollback would give the new content to that service. Kubernetes workloads have [Scope.checkSources].
func (s *Scope) checkFileName(f *clusterpb.FileSpec) error {
	err := checkEach(slices.Collect(s.st.Services()), func(svc *clusterpb.Service) error {
		o := serviceObject(svc)
		return checkEach(append(slices.Clip(svc.GetHistory()), rollout.Present(svc)), func(r *clusterpb.SpecRecord) error {
			task := r.GetSpec().GetTask()
			hasName := file.Resolved(r.GetFiles(), &clusterpb.FileReference{Kind: f.GetKind(), Name: f.GetName()}) != nil
			if !hasName || pod.IsKubernetes(task) || s.unheldPrivilege(o, task) == "" {
				return nil
			}
			return s.checkPrivileged(o.Labels[stack.Label], "reusing the name of "+file.Name(f)+", which an admin-only service has in its history,")
		})
	})
	if err != nil {
		return fmt.Errorf("%w; choose another name", err)
	}
	return nil
}

// hasTwoVersions reports whether a service has an unfinished rollout that is more than a restart.
func hasTwoVersions(st *state.State, svc *clusterpb.Service) bool {
	if rollout.IsOver(svc.GetUpdate().GetState()) {
		return false
	}
	current := version.Current(svc).Records
	for t := range st.TasksOf(svc.GetId()) {
		isCurrent := slices.ContainsFunc(current, func(r *clusterpb.SpecRecord) bool { return r.GetSpecVersion() == t.GetSpecVersion() })
		if !isCurrent && !lifecycle.Ended(t.GetStatus().GetState()) {
			return true
		}
	}
	return hasOtherFallback(svc)
}

// hasOtherFallback reports whether the failure of a service's rollout can restore another version.
func hasOtherFallback(svc *clusterpb.Service) bool {
	return claims.Fallback(svc) != nil && !version.Same(rollout.Retreat(svc), rollout.Present(svc))
}

// checkRemovalByRollback rejects a stack's rollback that removes a restricted service, because no rollback by the same user
// could bring that service back.
func (d diff) checkRemovalByRollback(svc *clusterpb.Service) error {
	name := stack.Of(svc.GetSpec())
	old, _ := state.Stack(d.before.st, name)
	next, _ := state.Stack(d.after.st, name)
	if added := lastRevision(next); added.GetRollbackTo() == 0 || added.GetNumber() == lastRevision(old).GetNumber() {
		return nil
	}
	if err := d.before.checkUnrestricted(svc); err != nil {
		return fmt.Errorf("the rollback would remove a service that you cannot create again: %w", err)
	}
	return nil
}
