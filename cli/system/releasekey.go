package system

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision"
)

// newUpdateKeyCommand returns the command that the install script and the packages run. STORE is the file of the
// stored key, or "rpm". Each VERSION is one that the release replaces.
func newUpdateKeyCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:    "update-key STORE KEYRING [VERSION...]",
		Short:  "Update this host's release keys from a release's signed keyring",
		Hidden: true,
		Args:   command.MinArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			update := provision.KeyUpdate{Keyring: args[1], Installed: args[2:]}
			if args[0] == "rpm" {
				return update.RPM(cmd.Context())
			}
			if err := update.File(cmd.Context(), args[0], env.Out); err != nil {
				return fmt.Errorf("%s was not updated: %w", args[0], err)
			}
			return nil
		},
	}
}
