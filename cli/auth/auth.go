// Package auth implements the commands that check the caller's own access and manage logins through
// an identity provider.
package auth

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

// New returns the auth command.
func New(env *command.Env) *cobra.Command {
	return command.Group("auth", "Log in and check your identity and permissions",
		newCanICommand(env),
		newLoginCommand(env),
		newLogoutCommand(env),
		newOIDCCommand(env),
		newWhoAmICommand(env),
	)
}
