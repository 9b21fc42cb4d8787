package swarm

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/addrflag"
	"github.com/muster/muster/convert/flags"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newMoveCommand(env *command.Env) *cobra.Command {
	r := new(nodepb.MoveNodeRequest)
	cmd := &cobra.Command{
		Use:   "move [OPTIONS]",
		Short: "Change this node's advertised address",
		Long: `Change this node's advertised address, for example after the host's IP address changes. Run the command on the node that moved. Tasks keep running, and connections to them through published ports stay open as long as the old address still works.

Managers can move one at a time, as long as a majority is reachable at the addresses that the other managers have stored. Use --remote-addr if none of the manager addresses stored on this node is current.`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runMove(cmd.Context(), env, r)
		},
	}
	fs := cmd.Flags()
	flags.Default(flags.Var(fs, "advertise-addr", "", "address advertised to other nodes", addrflag.Node(), flags.Into(&r.AdvertiseAddr)), "this host's only address")
	flags.Var(fs, "listen-addr", "", "address to listen on (default unchanged)", addrflag.Node(), flags.Into(&r.ListenAddr))
	flags.Var(fs, "data-path-addr", "", "address or interface for data path traffic (default the advertise address)", addrflag.DataPath(), flags.Into(&r.DataPathAddr))
	flags.Var(fs, "remote-addr", "", "HOST[:PORT] of a manager, if none of the manager addresses stored on this node is current", flags.Text, flags.Into(&r.RemoteAddr))
	return cmd
}

func runMove(ctx context.Context, env *command.Env, r *nodepb.MoveNodeRequest) error {
	if remote := r.GetRemoteAddr(); remote != "" && !addrflag.IsRemote(remote) {
		return command.Misusef("--remote-addr %q: must be HOST[:PORT] of a manager, such as 192.0.2.1:2377", remote)
	}
	local, err := env.Local()
	if err != nil {
		return err
	}
	resp, err := local.MoveNode(ctx, r)
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "This node is now at %s.\n", resp.GetAddr())
	return nil
}
