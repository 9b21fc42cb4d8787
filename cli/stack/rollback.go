package stack

import (
	"context"
	"math"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newRollbackCommand(env *command.Env) *cobra.Command {
	var to int64
	opts := changeOptions{rollback: true}
	cmd := &cobra.Command{
		Use:   "rollback [OPTIONS] [STACK]",
		Short: "Roll back a stack to an earlier revision",
		Long: "Roll back a stack to an earlier revision, including that revision's images, secrets and configs, and wait until its services have converged. " +
			"Services added later are removed; data in volumes is not changed. " + exitHelp,
		Args: command.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runRollback(cmd.Context(), env, args[0], uint64(to), opts)
		},
	}
	flags.Var(cmd.Flags(), "to", "", `number of the revision in "stack history" (default the latest earlier revision that did not fail)`,
		flags.Int(1, math.MaxInt64), flags.Into(&to))
	opts.addFlags(cmd)
	return cmd
}

func runRollback(ctx context.Context, env *command.Env, name string, to uint64, opts changeOptions) error {
	if err := opts.check(); err != nil {
		return err
	}
	stacks, err := connect(env)
	if err != nil {
		return err
	}
	r, err := stacks.RollbackStack(ctx, &controlpb.RollbackStackRequest{Stack: name, To: to, Plan: opts.plan, OnDrift: opts.onDrift})
	if err != nil {
		return err
	}
	r.Plan.Warnings = compose.Warnings(r.GetPlan().GetWarnings(), r.GetPlan().GetWarningDetails(), nil)
	line(env.Out, "Rollback to revision %d:", r.GetTo())
	return opts.reportAndWait(ctx, env, name, r.GetPlan())
}
