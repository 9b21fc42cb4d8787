package stack

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// exitHelp documents the statuses of the commands that wait for services.
const exitHelp = "If several services fail, the lowest of their exit statuses is returned.\n\n" + command.RolloutStatusHelp

func addWaitFlags(fs *pflag.FlagSet, wait *progress.Wait) {
	wait.AddFlags(fs)
	fs.Lookup("detach").Usage = "return immediately, without waiting for the services to converge"
}

// await follows services of a stack until they have converged or failed.
func await(ctx context.Context, env *command.Env, name string, list []progress.Target, wait progress.Wait) error {
	err := progress.FollowAll(ctx, env, list, wait)
	if errors.Is(err, context.Canceled) {
		return &command.StatusError{Status: command.ExitInterrupted, Err: fmt.Errorf(
			`interrupted: stack %s keeps converging in the background; see "muster stack services %s"`, name, name)}
	}
	return err
}

// targets returns the services to wait for after a plan was applied. It includes unchanged services
// that are not up, so that repeating a failed deploy does not report success. rollback is set if
// the plan is a rollback, which waits for no job.
func targets(plan *controlpb.StackPlan, services []*controlpb.ServiceView, rollback bool) (list []progress.Target) {
	planned := plannedServices(plan)
	for _, v := range services {
		p := planned[v.GetService().GetSpec().GetName()]
		changed := p.GetAction() == stack.Create || p.GetAction() == stack.Change
		if rollback && spec.IsJob(v.GetService().GetSpec()) || !changed && (p.GetAction() == stack.Orphan || isUp(v)) {
			continue
		}
		t := target(v.GetService(), p.GetSpecVersion() != 0)
		t.Stack = stack.Of(v.GetService().GetSpec())
		t.Goal.Rollback = t.Goal.Rollback || rollback
		if version := p.GetSpecVersion(); version != 0 && version != v.GetService().GetSpecVersion() {
			t.Goal.Service = &clusterpb.Service{SpecVersion: version, Spec: new(clusterpb.ServiceSpec)} // already replaced or rolled back
		}
		list = append(list, t)
	}
	return list
}

// plannedServices returns the services of a plan by name.
func plannedServices(plan *controlpb.StackPlan) map[string]*controlpb.PlannedObject {
	planned := make(map[string]*controlpb.PlannedObject)
	for _, p := range plan.GetObjects() {
		if p.GetObject().GetKind() == stack.Service {
			planned[p.GetObject().GetName()] = p
		}
	}
	return planned
}

// target returns the wait target for one service. rolled is set if the command started a rollout.
func target(svc *clusterpb.Service, rolled bool) progress.Target {
	goal := converge.Goal{Version: svc.GetVersion(), Rollout: svc.GetUpdate().GetVersion(), Run: awaitedRun(svc).GetNumber(), Service: svc}
	goal.Rollback = !rolled && rollout.IsRollback(svc.GetUpdate().GetState()) // the rollback restores the declared spec
	if !rolled && rollout.IsOver(svc.GetUpdate().GetState()) {
		goal.Before = svc // ignore the outcome of the previous rollout
	}
	return progress.Target{Service: svc, Goal: goal}
}

// awaitedRun returns the job run that must complete, or nil. Scheduled runs are not part of a
// deploy, and neither is a run that a rollback has replaced.
func awaitedRun(svc *clusterpb.Service) *clusterpb.JobRun {
	run := job.Current(svc.GetJob())
	if svc.GetPausedToZero() || job.IsScheduled(svc.GetSpec()) || run.GetState() == job.Replaced {
		return nil
	}
	return run
}

// isUp reports whether a service is already up, so that no wait is needed.
func isUp(v *controlpb.ServiceView) bool {
	svc := v.GetService()
	if spec.IsJob(svc.GetSpec()) {
		run := awaitedRun(svc)
		return run == nil || run.GetState() == job.Completed
	}
	return v.GetRunning() >= v.GetDesired() && rollout.IsOver(svc.GetUpdate().GetState()) && rollout.Failed(svc.GetUpdate()) == 0
}
