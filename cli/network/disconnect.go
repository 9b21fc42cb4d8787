package network

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newDisconnectCommand(env *command.Env) *cobra.Command {
	r := new(controlpb.DisconnectTaskRequest)
	cmd := &cobra.Command{
		Use:   "disconnect [OPTIONS] NETWORK TASK",
		Short: "Take a running task out of a network",
		Long: "Take a running task out of a network, without replacing it. Its connections there end. " +
			"For all tasks of a service, now and later: muster service update --network-rm",
		Args:              command.ExactArgs(2),
		ValidArgsFunction: command.Complete(env, 1, command.NetworkNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Network, r.Task = args[0], args[1]
			conn, err := env.Control()
			if err != nil {
				return err
			}
			_, err = controlpb.NewNetworkServiceClient(conn).DisconnectTask(cmd.Context(), r)
			return err
		},
	}
	flags.On(cmd.Flags(), &r.Force, "force", "f", "also out of a network that the task's service names")
	return cmd
}
