package route

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newProxiesCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "proxies [OPTIONS]",
		Short: "Print the trusted load balancers and CDNs",
		Args:  command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			conn, err := env.Control()
			if err != nil {
				return err
			}
			r, err := controlpb.NewClusterServiceClient(conn).GetCluster(cmd.Context(), &controlpb.GetClusterRequest{})
			for _, prefix := range r.GetCluster().GetSpec().GetTrustedProxies() {
				fmt.Fprintln(env.Out, prefix)
			}
			return err
		},
	}
}
