package service

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
	"github.com/muster/muster/cli/logs"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/cli/service/autoscale"
	"github.com/muster/muster/cli/stats"
	"github.com/muster/muster/cli/why"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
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
		samplecmd.NewServiceCommand(env),
		stats.NewTop(env),
		newUpdateCommand(env),
		newUpdateImageCommand(env),
		newWaitCommand(env),
		why.NewCommand(env, whypb.Kind_KIND_SERVICE),
	)
}

// awaitGoal follows svc unless the command is detached.
func awaitGoal(ctx context.Context, env *command.Env, o progress.Wait, svc *clusterpb.Service, goal converge.Goal) error {
	if o.Detach {
		return nil
	}
	goal.Version, goal.Rollout, goal.Service = svc.GetVersion(), svc.GetUpdate().GetVersion(), svc
	goal.Run = runToAwait(goal, svc)
	if goal.Before != nil {
		// A command that changes no task accepts a rollback in progress. If the spec version differs, the response may be
		// that of a repeated request, and the rollback undoes the command's own update.
		accepts := svc.GetSpecVersion() == goal.Before.GetSpecVersion() && rollout.IsRollback(svc.GetUpdate().GetState())
		goal.Rollback = goal.Rollback || accepts
	} else {
		goal.Rollback = isManualRollback(svc)
	}
	return progress.Follow(ctx, env, svc, progress.Options{Goal: goal, Quiet: o.Quiet, Timeout: o.Timeout})
}

// isManualRollback reports whether the service's rollout is a rollback that a user requested and that has not failed.
func isManualRollback(svc *clusterpb.Service) bool {
	return rollout.IsRollback(svc.GetUpdate().GetState()) && !rollout.HasFailed(svc.GetUpdate())
}

// runToAwait returns the number of the job run to wait for, or 0 for none. svc is the job after the command's change.
// Scheduled runs do not count, because the command did not start them. A rollback does not wait for an earlier run.
func runToAwait(goal converge.Goal, svc *clusterpb.Service) uint64 {
	if svc.GetPausedToZero() {
		return 0
	}
	run := job.Current(svc.GetJob())
	started := goal.Before != nil && run.GetNumber() > goal.Before.GetJob().GetLastNumber() && run.GetTrigger() == clusterpb.JobRun_TRIGGER_UPDATE
	if started && run.GetState() != job.Replaced || !goal.Rollback && job.IsOpen(svc) && !job.IsScheduled(svc.GetSpec()) {
		return run.GetNumber()
	}
	return 0
}
