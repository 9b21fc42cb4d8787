package system

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

func newDialStdioCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "dial-stdio",
		Short: "Connect standard input and output to the daemon, for ssh:// hosts",
		Args:  command.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return runDialStdio(cmd.Context(), env) },
	}
}

// runDialStdio relays between the standard streams and the daemon's socket. It returns as soon as either
// side closes, because gRPC does not use half-closed connections.
func runDialStdio(ctx context.Context, env *command.Env) error {
	conn, err := command.DialSocket(ctx, env)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	go func() {
		defer cancel()
		_, _ = io.Copy(conn, env.In) // any error closes the connection, which the client notices
	}()
	if _, err := io.Copy(env.Out, conn); ctx.Err() == nil {
		return err
	}
	return nil
}
