package service

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

type rolloutOptions struct {
	progress.Wait
	service string
	action  controlpb.ControlRolloutRequest_Action
}

func newPauseCommand(env *command.Env) *cobra.Command {
	var opts rolloutOptions
	var toZero bool
	cmd := &cobra.Command{
		Use:   "pause [OPTIONS] SERVICE",
		Short: "Pause the rollout of a service, or stop all of its tasks",
		Long: `Pause the rollout of a service or, with --to-zero, stop all of its tasks and wait until they have stopped.

Exit status:
    0  paused
    5  timed out; the tasks keep stopping in the background
  130  interrupted; the tasks keep stopping in the background`,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.service, opts.action = args[0], controlpb.ControlRolloutRequest_ACTION_PAUSE_TO_ZERO
			if !toZero {
				if opts.Wait != (progress.Wait{}) {
					return command.Misusef("--detach, --quiet and --timeout require --to-zero: pausing a rollout does not wait")
				}
				opts.action, opts.Detach = controlpb.ControlRolloutRequest_ACTION_PAUSE, true
			}
			return runRollout(cmd.Context(), env, opts)
		},
	}
	flags.On(cmd.Flags(), &toZero, "to-zero", "", `stop all tasks, and the schedule of a job, until "service resume"; the number of replicas is kept`)
	opts.AddFlags(cmd.Flags())
	return cmd
}

func newResumeCommand(env *command.Env) *cobra.Command {
	opts := rolloutOptions{action: controlpb.ControlRolloutRequest_ACTION_RESUME}
	cmd := newRolloutCommand(env, &opts, "resume [OPTIONS] SERVICE", "Resume a paused rollout, or a service paused with --to-zero")
	var ignoreGuards, ignoreOrder bool
	flags.On(cmd.Flags(), &ignoreGuards, "ignore-guards", "",
		"turn off the port check and the traffic check for this rollout only; also continues a waiting update, and redeploys one that was rolled back")
	flags.On(cmd.Flags(), &ignoreOrder, "ignore-order", "", "start the new version without waiting for the services that its deploy updates first")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		switch {
		case ignoreGuards && ignoreOrder:
			return command.Misusef("--ignore-guards and --ignore-order cannot be combined: run the command once for each")
		case ignoreGuards:
			opts.action = controlpb.ControlRolloutRequest_ACTION_IGNORE_GUARDS
		case ignoreOrder:
			opts.action = controlpb.ControlRolloutRequest_ACTION_IGNORE_ORDER
		}
		return nil
	}
	opts.AddFlags(cmd.Flags())
	return cmd
}

func newPromoteCommand(env *command.Env) *cobra.Command {
	opts := rolloutOptions{action: controlpb.ControlRolloutRequest_ACTION_PROMOTE}
	cmd := newRolloutCommand(env, &opts, "promote [OPTIONS] SERVICE", "Promote the canaries of a service")
	opts.AddFlags(cmd.Flags())
	return cmd
}

func newRestartCommand(env *command.Env) *cobra.Command {
	opts := rolloutOptions{action: controlpb.ControlRolloutRequest_ACTION_RESTART}
	cmd := newRolloutCommand(env, &opts, "restart [OPTIONS] SERVICE", "Replace the tasks of a service with a rolling restart")
	opts.AddFlags(cmd.Flags())
	return cmd
}

func newRolloutCommand(env *command.Env, opts *rolloutOptions, use, short string) *cobra.Command {
	return &cobra.Command{
		Use:   use,
		Short: short,
		Long:  short + ".\n\n" + command.RolloutStatusHelp,
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.service = args[0]
			return runRollout(cmd.Context(), env, *opts)
		},
	}
}

func runRollout(ctx context.Context, env *command.Env, opts rolloutOptions) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	services := controlpb.NewServiceServiceClient(conn)
	goal := converge.Goal{AnyTasks: opts.action == controlpb.ControlRolloutRequest_ACTION_PAUSE_TO_ZERO}
	if opts.action == controlpb.ControlRolloutRequest_ACTION_RESTART || opts.action == controlpb.ControlRolloutRequest_ACTION_RESUME {
		before, err := getService(call.Intend(ctx, controlpb.ServiceService_ControlRollout_FullMethodName), services, opts.service, 0)
		if err != nil {
			return err
		}
		// If the command restarts the service, or resumes a service that was paused with --to-zero, the wait must
		// ignore the outcome of the previous rollout.
		if opts.action == controlpb.ControlRolloutRequest_ACTION_RESTART || before.GetPausedToZero() {
			goal.Before, goal.AnyTasks = before, opts.action == controlpb.ControlRolloutRequest_ACTION_RESUME
		}
	}
	response, err := services.ControlRollout(ctx, &controlpb.ControlRolloutRequest{Service: opts.service, Action: opts.action})
	if err != nil {
		return err
	}
	warn(env, response.GetWarnings())
	fmt.Fprintln(env.Out, opts.service)
	return awaitGoal(ctx, env, opts.Wait, response.GetService(), goal)
}
