package help

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/helptext"
)

// Install makes root and all commands below it show their help in our layout,
// at most width columns wide. Call it when root has all its commands.
func Install(root *cobra.Command, width func() int) {
	flags.On(root.PersistentFlags(), new(bool), "help", "h", "show help for a command") // replaces cobra's own description
	if root.Version != "" {
		flags.On(root.Flags(), new(bool), "version", "v", "show the version of this binary")
	}
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { write(cmd.OutOrStdout(), cmd, width()) })
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		write(cmd.OutOrStderr(), cmd, width())
		return nil
	})
}

// Width returns the width of help text: the value of COLUMNS if set, otherwise the terminal width.
// terminal is 0 if there is no terminal.
func Width(columns string, terminal int) int { return helptext.Width(columns, terminal) }

func write(w io.Writer, cmd *cobra.Command, width int) {
	helptext.Write(w, cmd, width, append(groups(cmd.LocalFlags()), helptext.Section{Heading: "global", Flags: cmd.InheritedFlags()})...)
}
