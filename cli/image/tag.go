package image

import (
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newTagCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "tag IMAGE NAME[:TAG]",
		Short:             "Give an image a further name",
		Long:              "Give an image on this node a further name. If this node is a manager, services can use the name without a registry.",
		Args:              command.ExactArgs(2),
		ValidArgsFunction: command.Complete(env, 2, imageNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := env.Images()
			if err != nil {
				return err
			}
			_, err = node.TagImage(cmd.Context(), &controlpb.TagImageRequest{Image: args[0], Name: args[1]})
			return err
		},
	}
}
