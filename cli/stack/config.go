package stack

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/stack"
)

func newConfigCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config [OPTIONS]",
		Short: "Show the compose config after merging and interpolation",
		Args:  command.NoArgs,
	}
	opts := composeFlags(env, cmd.Flags())
	flags.On(cmd.Flags(), &opts.SkipInterpolation, "skip-interpolation", "", "only merge the files; do not interpolate variables")
	addStackFlag(cmd, &opts.Name)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := stack.ValidateName(opts.Name); err != nil && opts.Name != "" {
			return err
		}
		merged, warnings, err := compose.Config(cmd.Context(), *opts)
		if err != nil {
			return err
		}
		warn(env, warnings)
		_, err = env.Out.Write(merged)
		return err
	}
	return cmd
}
