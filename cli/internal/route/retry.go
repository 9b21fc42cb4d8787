package route

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newRetryCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "retry [OPTIONS] HOST",
		Short: "Retry the failed certificate order of a host now",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := flags.NewRoute()
			if err := flags.SetRouteKey(r, "host", args[0]); err != nil {
				return command.Misusef("%v", err)
			}
			conn, err := env.Control()
			if err != nil {
				return err
			}
			if _, err := controlpb.NewRouteServiceClient(conn).RetryCertificate(cmd.Context(), &controlpb.RetryCertificateRequest{Host: r.GetHost()}); err != nil {
				return err
			}
			fmt.Fprintf(env.Out, "Retrying the order for %s. \"muster route ls\" shows the result.\n", r.GetHost())
			return nil
		},
	}
}
