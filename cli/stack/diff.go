package stack

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

func newDiffCommand(env *command.Env) *cobra.Command {
	var (
		from     source
		exitCode bool
	)
	cmd := &cobra.Command{
		Use:   "diff [OPTIONS] [STACK]",
		Short: "Compare a stack with compose files",
		Long: "Show the changes needed for a stack to match compose files, including reverting manual changes. The stack is not modified. " +
			"STACK defaults to the name of the Compose project.",
		Args: command.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			loaded, err := from.load(cmd.Context(), env, args)
			if err != nil {
				return err
			}
			request := &controlpb.ApplyRequest{Plan: true, OnDrift: controlpb.OnDrift_ON_DRIFT_OVERWRITE}
			if err := from.complete(cmd.Context(), env, loaded, request); err != nil {
				return err
			}
			plan, err := apply(cmd.Context(), env, loaded, request)
			if err != nil {
				return err
			}
			warn(env, plan.GetWarnings())
			dataOptions{}.writeVolumes(env, from.paths.Volumes)
			writeNewPorts(env.Err, plan, loaded.Objects)
			writePlan(env.Out, request.GetStack(), plan)
			differs := slices.ContainsFunc(plan.GetObjects(), isWritten) || len(plan.GetRejectedImages()) > 0
			if exitCode && differs {
				return command.Exit(command.ExitDiffers)
			}
			return nil
		},
	}
	from.addFlags(env, cmd)
	flags.On(cmd.Flags(), &exitCode, "exit-code", "", fmt.Sprintf("exit with status %d if anything would change", command.ExitDiffers))
	return cmd
}

func isWritten(p *controlpb.PlannedObject) bool {
	return p.GetAction() != stack.Keep && p.GetAction() != stack.Orphan
}
