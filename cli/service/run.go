package service

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/client/converge"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newRunCommand(env *command.Env) *cobra.Command {
	var opts progress.Wait
	cmd := &cobra.Command{
		Use:   "run [OPTIONS] JOB [-- ARG...]",
		Short: "Run a job now",
		Long: "Run a job now, print the run number, and wait until the run has finished. " +
			"For this run only, ARG replaces the arguments that follow the image in \"service create\".\n\n" + jobExitHelp,
		Args: command.MinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && cmd.ArgsLenAtDash() != 1 {
				return command.Misusef("%q: specify one job, and put -- between it and its arguments", args[1])
			}
			return runJob(cmd.Context(), env, &controlpb.RunServiceRequest{Service: args[0], Args: args[1:]}, opts)
		},
	}
	opts.AddFlags(cmd.Flags())
	return cmd
}

func runJob(ctx context.Context, env *command.Env, request *controlpb.RunServiceRequest, opts progress.Wait) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	response, err := controlpb.NewServiceServiceClient(conn).RunService(ctx, request)
	if err != nil {
		return err
	}
	fmt.Fprintln(env.Out, response.GetRun())
	if opts.Detach {
		return nil
	}
	return progress.Follow(ctx, env, response.GetService(), progress.Options{
		Goal: converge.Goal{Run: response.GetRun()}, Quiet: opts.Quiet, Timeout: opts.Timeout, ExitStatus: true,
	})
}
