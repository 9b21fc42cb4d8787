package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/chunk"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func newRestoreCommand(env *command.Env) *cobra.Command {
	r, input := &controlpb.RestoreVolumeRequest{}, "-"
	cmd := &cobra.Command{
		Use:               "restore [OPTIONS] VOLUME",
		Short:             "Restore a volume from a tar archive",
		Long:              "Restore a tar archive into a new volume or a volume that is not in use. Nothing changes unless the entire archive is received.",
		Args:              command.ExactArgs(1),
		ValidArgsFunction: command.Complete(env, 1, command.VolumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name = args[0]
			if input == "-" {
				return restore(cmd.Context(), env, r, env.In)
			}
			f, err := os.Open(input)
			if err != nil {
				return command.Misusef("--input: %w", err)
			}
			defer f.Close()
			return restore(cmd.Context(), env, r, f)
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "input", "i", "file to read (default standard input)", flags.Name, flags.Into(&input))
	flags.Var(fs, "node", "", "node to restore on (default the node that has the volume)", flags.Name, flags.Into(&r.Node))
	flags.On(fs, &r.Replace, "force", "f", "replace the contents of an existing volume")
	command.CompleteFlagFrom(env, cmd, "node", command.NodeNames)
	return cmd
}

func restore(ctx context.Context, env *command.Env, r *controlpb.RestoreVolumeRequest, in io.Reader) error {
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return command.Misusef("standard input is a terminal: specify a file with --input, or pipe one in")
	}
	conn, local, err := streamingConn(ctx, env, r.GetName(), r.GetNode())
	if err != nil {
		return err
	}
	if local {
		first := &nodepb.ImportVolumeRequest{Volume: &clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Name: r.GetName()}}, Replace: r.GetReplace()}
		err = upload(ctx, standalonepb.NewStorageServiceClient(conn).ImportVolume, first, in, func(data []byte) *nodepb.ImportVolumeRequest {
			return &nodepb.ImportVolumeRequest{Data: data}
		})
	} else {
		err = upload(ctx, controlpb.NewVolumeServiceClient(conn).RestoreVolume, r, in, func(data []byte) *controlpb.RestoreVolumeRequest {
			return &controlpb.RestoreVolumeRequest{Data: data}
		})
	}
	if err == nil {
		fmt.Fprintln(env.Out, r.GetName())
	}
	return err
}

// upload opens a stream, sends the request "first" followed by the data from the reader "in", and waits for the
// response.
func upload[Request, Response any](
	ctx context.Context, open func(context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[Request, Response], error),
	first *Request, in io.Reader, wrap func(data []byte) *Request,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stream, err := open(ctx)
	if err != nil {
		return err
	}
	// Send in a goroutine. A read from standard input cannot be interrupted, and would otherwise delay an
	// error from the server.
	go func() {
		err := stream.Send(first)
		if err == nil {
			err = chunk.Copy(func(data []byte) error { return stream.Send(wrap(data)) }, in)
		}
		if err == nil {
			err = stream.CloseSend()
		}
		// io.EOF means that the server has ended the call. The response then reports the cause.
		if err != nil && !errors.Is(err, io.EOF) {
			cancel(err)
		}
	}()
	if err := stream.RecvMsg(new(Response)); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
