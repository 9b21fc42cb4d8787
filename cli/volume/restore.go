package volume

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/undo"
	"github.com/muster/muster/cli/internal/volumedata"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newRestoreCommand(env *command.Env) *cobra.Command {
	r, input := &controlpb.RestoreVolumeRequest{}, "-"
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] VOLUME",
		Short: "Restore a volume from a tar archive",
		Long:  "Restore a tar archive into a new volume or a volume that is not in use. Nothing changes unless the entire archive is received.",
		Args:  command.ExactArgs(1),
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
	flags.On(fs, &r.Replace, "force", "f", "replace the contents of an existing volume, which are kept for a day")
	flags.On(fs, &r.HostOff, "host-off", "", hostOffUsage)
	return cmd
}

func restore(ctx context.Context, env *command.Env, r *controlpb.RestoreVolumeRequest, in io.Reader) error {
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return command.Misusef("standard input is a terminal: specify a file with --input, or pipe one in")
	}
	var guide *undo.Guide
	if r.GetReplace() {
		if err := permit.CheckVolume(ctx, env, access.UseVolume, r.GetName()); err != nil {
			return err
		}
		listCopies(ctx, env, r.GetName(), true).show(env)
		guide = undo.ForWrite(ctx, env, r.GetNode(), fileSize(in), r.GetName())
	}
	if err := guide.Confirm(ctx); err != nil {
		return err
	}
	if err := volumedata.Restore(ctx, env, r, &clusterpb.VolumeSpec{Name: r.GetName()}, in); err != nil {
		return err
	}
	guide.Print(ctx)
	fmt.Fprintln(env.Out, r.GetName())
	return nil
}

// fileSize returns the size of an archive, or 0 if it is not a file.
func fileSize(in io.Reader) int64 {
	if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil {
			return info.Size()
		}
	}
	return 0
}
