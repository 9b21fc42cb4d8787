package image

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/chunk"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newSaveCommand(env *command.Env) *cobra.Command {
	output := "-"
	cmd := &cobra.Command{
		Use:               "save [OPTIONS] IMAGE [IMAGE...]",
		Short:             "Save images to a tar archive",
		Long:              "Save images on this node to a tar archive that muster, Docker and OCI tools can load. A name without a tag selects all of its tags.",
		Args:              command.MinArgs(1),
		ValidArgsFunction: command.Complete(env, 0, imageNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			return command.WriteArchive(env, output, func(w io.Writer) error { return save(cmd.Context(), env, args, w) })
		},
	}
	flags.Var(cmd.Flags(), "output", "o", "file to write (default standard output)", flags.Name, flags.Into(&output))
	return cmd
}

func save(ctx context.Context, env *command.Env, names []string, w io.Writer) error {
	node, err := env.Images()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := node.SaveImages(ctx, &controlpb.SaveImagesRequest{Images: names})
	if err != nil {
		return err
	}
	_, err = io.Copy(w, chunk.Receive(stream.Recv))
	return err
}
