package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/internal/volume/rank"
	backuppb "github.com/muster/muster/proto/backup/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// fileSource selects a path in a backup of a volume.
type fileSource struct {
	volume, backup, path string
}

func (s *fileSource) addFlag(set *pflag.FlagSet) {
	flags.Var(set, "backup", "", "name or ID of the backup (default the newest, unless it is doubtful)", flags.Name, flags.Into(&s.backup))
}

// resolve completes the source from the arguments. Without --backup, it selects the backup that a restore would use.
func (s *fileSource) resolve(ctx context.Context, env *command.Env, args []string) error {
	s.volume = args[0]
	if len(args) > 1 {
		s.path = args[1]
	}
	switch {
	case s.volume == "" || len(args) > 1 && s.path == "":
		return command.Misusef("an argument is empty")
	case !utf8.ValidString(s.path):
		return command.Misusef("path %q is not UTF-8: specify a directory above it", s.path)
	case s.backup != "":
		return nil
	}
	backups, err := backupprogress.ListAndWarn(ctx, env, s.volume)
	if err != nil {
		return err
	}
	if len(backups) == 0 {
		return errdefs.ErrNotFound.WithMessage("volume " + command.Printable(s.volume) + " has no backup")
	}
	v, _ := getVolume(ctx, env, s.volume) // it may have been removed
	in := rankInput(ctx, env, s.volume, v, backups)
	in.BackupsOnly = true
	if v != nil {
		in.Snapshots, in.Inspected = listSnapshots(ctx, env, v)
	}
	best, err := choose(rank.Copies(in), "")
	if err != nil {
		return fmt.Errorf(`%w: add --backup with an ID from "muster volume backups ls %s"`, err, s.volume)
	}
	s.backup = best.ID
	fmt.Fprintf(env.Err, "Reading backup %s of %s.\n", command.Printable(best.Label), best.At.Format(time.RFC3339))
	return nil
}

// explain replaces the error for a stack's name with a list of its volumes, because those of a project's paths have
// names that a user cannot guess. A scoped user's request for an unknown volume is denied.
func (s *fileSource) explain(ctx context.Context, env *command.Env, cause error) error {
	if !errdefs.IsNotFound(cause) && !errdefs.IsPermissionDenied(cause) {
		return cause
	}
	conn, err := env.Control()
	if err != nil {
		return cause
	}
	existing, err := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	inv := localInventory(ctx, env, existing)
	members := inv.members(s.volume)
	if _, isVolume := inv[s.volume]; err != nil || isVolume || len(members) == 0 {
		return cause
	}
	var names []string
	for _, v := range members {
		name := v.name
		if v.path != "" {
			name += " (" + project.Display(v.path) + ")"
		}
		names = append(names, name)
	}
	return errdefs.ErrNotFound.WithMessage(command.Printable(s.volume + " is a stack, so specify one of its volumes: " + strings.Join(names, ", ")))
}

func newFilesCommand(env *command.Env) *cobra.Command {
	var (
		source    fileSource
		recursive bool
	)
	cmd := &cobra.Command{
		Use:   "files [OPTIONS] VOLUME [PATH]",
		Short: "List the files in a backup of a volume",
		Long: "List a directory in a backup of VOLUME, which may have been removed. PATH starts at the volume's root, not at the container's. " +
			"Sizes are in bytes. The command needs the permission to use the volume.",
		Example: "  muster backup files shop_uploads\n  muster backup files --backup 1a2b3c4d --recursive shop_uploads invoices",
		Args:    cobra.MatchAll(command.MinArgs(1), command.MaxArgs(2)),
	}
	source.addFlag(cmd.Flags())
	flags.On(cmd.Flags(), &recursive, "recursive", "r", "include subdirectories, and omit the targets of symbolic links")
	return noun.List[*command.Env, *nodepb.BackupFile]{
		Connect: func() (*command.Env, error) { return env, nil },
		Table: func() render.Table {
			return render.Table{
				{Field: "Mode", Header: "MODE"},
				{Field: "Owner", Header: "OWNER"},
				{Field: "Size", Header: "SIZE"},
				{Field: "Modified", Header: "MODIFIED"},
				{Field: "Path", Header: "PATH"},
				{Field: "Target", Header: "LINK TARGET"},
			}
		},
		Find: func(ctx context.Context, env *command.Env, args []string, _ filter.Values) ([]*nodepb.BackupFile, error) {
			if err := source.resolve(ctx, env, args); err != nil {
				return nil, source.explain(ctx, env, err)
			}
			files, err := source.list(ctx, env, recursive)
			return files, source.explain(ctx, env, err)
		},
		Compare: func(a, b *nodepb.BackupFile) int { return cmp.Compare(a.GetPath(), b.GetPath()) },
		Rows:    noun.Each(fileRow),
	}.Command(env, cmd)
}

func (s *fileSource) list(ctx context.Context, env *command.Env, recursive bool) (files []*nodepb.BackupFile, _ error) {
	err := backupprogress.WithClient(ctx, env, func(api backuppb.VolumeBackupServiceClient) error {
		files = nil
		stream, err := api.ListVolumeBackupFiles(ctx, &backuppb.ListVolumeBackupFilesRequest{Name: s.volume, Backup: s.backup, Path: s.path, Recursive: recursive})
		for err == nil {
			var page *backuppb.ListVolumeBackupFilesResponse
			page, err = stream.Recv()
			files = append(files, page.GetFiles()...)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return files, nil
}

func fileRow(f *nodepb.BackupFile) render.Row {
	return render.Row{
		"Mode": fs.FileMode(f.GetMode()).String(), "Owner": fmt.Sprintf("%d:%d", f.GetUid(), f.GetGid()),
		"Size": strconv.FormatInt(f.GetSizeBytes(), 10), "Modified": f.GetModifiedAt().AsTime().Format(time.RFC3339),
		"Path": f.GetPath(), "Target": f.GetLinkTarget(),
	}
}
