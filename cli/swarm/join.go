package swarm

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/addrflag"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/jointoken"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newJoinCommand(env *command.Env) *cobra.Command {
	r := new(nodepb.JoinClusterRequest)
	cmd := &cobra.Command{
		Use:   "join [OPTIONS] HOST[:PORT]",
		Short: "Join this node to a cluster",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.RemoteAddr = args[0]
			return runJoin(cmd.Context(), env, r)
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "token", "", "join token from \"muster swarm join-token\"; determines the node's role", flags.Text, flags.Into(&r.Token))
	addrflag.AddJoinFlags(cmd, r, "HOST")
	return cmd
}

func runJoin(ctx context.Context, env *command.Env, r *nodepb.JoinClusterRequest) error {
	if r.GetToken() == "" {
		return command.Misusef("--token is required: run \"muster swarm join-token worker\" on a manager to get a token")
	}
	if _, err := jointoken.Parse(r.GetToken()); err != nil {
		return err // safe to print: the error does not contain the token's secret
	}
	if !addrflag.IsRemote(r.GetRemoteAddr()) {
		return command.Misusef("%q: must be HOST[:PORT] of a manager, such as 192.0.2.1:2377", r.GetRemoteAddr())
	}
	local, err := env.Local()
	if err != nil {
		return err
	}
	resp, err := local.JoinCluster(ctx, r)
	if err != nil {
		return err
	}
	for _, warning := range resp.GetWarnings() {
		env.Warn(warning)
	}
	role := "worker"
	if resp.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		role = "manager"
	}
	fmt.Fprintf(env.Out, "This node joined the cluster as a %s: %s\n", role, resp.GetNodeId())
	command.WarnFindings(ctx, env, local)
	return nil
}
