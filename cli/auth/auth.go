// Package auth implements the commands about the caller's own access.
package auth

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

// New returns the auth command.
func New(env *command.Env) *cobra.Command {
	return command.Group("auth", "Check who you are and what you may do",
		newCanICommand(env),
		newWhoAmICommand(env),
	)
}
