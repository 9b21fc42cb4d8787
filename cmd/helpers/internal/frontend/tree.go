package frontend

import (
	"slices"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"
)

// Detach removes the named subcommands from parent and returns them.
func Detach(parent *cobra.Command, names ...string) []*cobra.Command {
	named := slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool { return !slices.Contains(names, c.Name()) })
	parent.RemoveCommand(named...)
	return named
}

// Group returns a command that only contains subcommands.
func Group(name, short string, commands ...*cobra.Command) *cobra.Command {
	group := &cobra.Command{
		Use: name, Short: short, Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	group.AddCommand(commands...)
	return group
}
