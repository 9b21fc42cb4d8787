package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/chunk"
	backuppb "github.com/muster/muster/proto/backup/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func newFetchCommand(env *command.Env) *cobra.Command {
	var (
		source fileSource
		output = "-"
		force  bool
	)
	cmd := &cobra.Command{
		Use:   "fetch [OPTIONS] VOLUME PATH",
		Short: "Download a file from a backup of a volume",
		Long: "Download a file from a backup of VOLUME, without changing the volume. PATH is as in \"muster backup files\". " +
			"A directory is written as a tar archive. The file of --output appears only when it is complete, and only you can read it.",
		Example: "  muster backup fetch -o 42.pdf shop_uploads invoices/42.pdf\n  muster backup fetch --backup 1a2b3c4d shop_uploads invoices | tar -x",
		Args:    command.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			download := func(w io.Writer) error {
				if err := source.resolve(cmd.Context(), env, args); err != nil {
					return source.explain(cmd.Context(), env, err)
				}
				return source.explain(cmd.Context(), env, source.download(cmd.Context(), env, w))
			}
			if output == "-" || force {
				return command.WriteArchive(env, output, download)
			}
			return createFile(output, download)
		},
	}
	source.addFlag(cmd.Flags())
	flags.Var(cmd.Flags(), "output", "o", "file to write (default standard output)", flags.Name, flags.Into(&output))
	flags.On(cmd.Flags(), &force, "force", "", "replace the file of --output if it exists")
	return cmd
}

// createFile never replaces a file, not even one that appears during the download.
func createFile(name string, write func(io.Writer) error) error {
	_, errFile := os.Lstat(name)
	switch _, errDir := os.Stat(filepath.Dir(name)); {
	case errFile == nil:
		return command.Misusef("--output %s exists: specify a new file, or add --force to replace it", command.Printable(name))
	case errDir != nil:
		return command.Misusef("--output %s: %w", command.Printable(name), errors.Unwrap(errDir))
	}
	return atomicfile.CreateFunc(name, write)
}

// download repeats the call only until the first response, because w may not be able to start again.
func (s *fileSource) download(ctx context.Context, env *command.Env, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		file    *nodepb.BackupFile
		content io.Reader
	)
	err := backupprogress.WithClient(ctx, env, func(api backuppb.VolumeBackupServiceClient) error {
		stream, err := api.ReadVolumeBackupFile(ctx, &backuppb.ReadVolumeBackupFileRequest{Name: s.volume, Backup: s.backup, Path: s.path})
		if err != nil {
			return err
		}
		first, err := stream.Recv()
		file, content = first.GetFile(), chunk.Receive(stream.Recv)
		return err
	})
	if err != nil {
		return err
	}
	isDir := fs.FileMode(file.GetMode()).IsDir()
	if isDir {
		fmt.Fprintf(env.Err, "%s is a directory, so the output is a tar archive.\n", command.Printable(file.GetPath()))
	}
	switch n, err := io.Copy(w, content); {
	case err != nil:
		return fmt.Errorf("the download failed after %d bytes: %w", n, err)
	case file == nil || !isDir && n != file.GetSizeBytes():
		return fmt.Errorf("the download ended after %d of %d bytes", n, file.GetSizeBytes())
	}
	return nil
}
