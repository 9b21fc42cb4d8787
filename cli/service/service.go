package service

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logs"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/cli/service/autoscale"
	"github.com/muster/muster/cli/stats"
	"github.com/muster/muster/cli/why"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	whypb "github.com/muster/muster/proto/why/v1"
)

// New returns the service command.
func New(env *command.Env) *cobra.Command {
	return command.Group("service", "Manage services",
		autoscale.NewCommand(env),
		newCreateCommand(env),
		newExplainCommand(env),
		newHistoryCommand(env),
		newInspectCommand(env),
		logs.NewServiceCommand(env),
		newListCommand(env),
		newPauseCommand(env),
		newPromoteCommand(env),
		newTasksCommand(env),
		newRebalanceCommand(env),
		newRestartCommand(env),
		newResumeCommand(env),
		newRemoveCommand(env),
		newRollbackCommand(env),
		newRunCommand(env),
		newRunsCommand(env),
		newScaleCommand(env),
		stats.NewTop(env),
		newUpdateCommand(env),
		newWaitCommand(env),
		why.NewCommand(env, whypb.Kind_KIND_SERVICE),
	)
}

// awaitGoal follows svc unless the command is detached.
func awaitGoal(ctx context.Context, env *command.Env, o progress.Wait, svc *clusterpb.Service, goal converge.Goal) error {
	if o.Detach {
		return nil
	}
	goal.Version, goal.Rollout = svc.GetVersion(), svc.GetUpdate().GetVersion()
	goal.Run = runToAwait(goal.Before, svc)
	return progress.Follow(ctx, env, svc, progress.Options{Goal: goal, Quiet: o.Quiet, Timeout: o.Timeout})
}

// runToAwait returns the number of the job run to wait for, or 0 for none. The argument "before" is the job before the
// command's change, and svc is the job after that change. Scheduled runs do not count, because the command did not
// start them.
func runToAwait(before, svc *clusterpb.Service) uint64 {
	if svc.GetPausedToZero() {
		return 0
	}
	run := job.Current(svc.GetJob())
	started := before != nil && run.GetNumber() > before.GetJob().GetLastNumber() && run.GetTrigger() == clusterpb.JobRun_TRIGGER_UPDATE
	if started || job.IsOpen(svc) && !job.IsScheduled(svc.GetSpec()) {
		return run.GetNumber()
	}
	return 0
}
