package swarm

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/unlockkey"
)

func newUnlockCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "unlock",
		Short: "Unlock this manager with a key from the terminal or stdin",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // probably the key, which must not be printed
				return command.Misusef("swarm unlock takes no arguments: it reads the key from the terminal or standard input")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return runUnlock(cmd.Context(), env) },
	}
}

func runUnlock(ctx context.Context, env *command.Env) error {
	local, err := env.Local()
	if err != nil {
		return err
	}
	// Do not prompt for a key that is not needed.
	status, err := local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return err
	}
	if status.GetState() != nodepb.GetStatusResponse_STATE_LOCKED {
		return call.ErrNotLocked()
	}
	key, err := command.ReadSecret(ctx, env, "Enter unlock key: ")
	if err != nil {
		return err
	}
	if _, err := unlockkey.Parse(key); err != nil {
		return err
	}
	_, err = local.Unlock(ctx, &nodepb.UnlockRequest{Key: strings.TrimSpace(key)})
	return err
}
